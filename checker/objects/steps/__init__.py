"""Takes the steps of nodes, and keeps the states that they lead to."""
