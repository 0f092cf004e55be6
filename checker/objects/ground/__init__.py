"""Small parts that every other layer uses: redirected functions, frozen values, virtual time and choices."""
