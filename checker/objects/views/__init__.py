"""Shows the objects of a node to properties, which can read them but not change them."""
