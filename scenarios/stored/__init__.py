"""Converters of stored scenarios. They hold the words and meanings of formats 1 and 2, and return today's text."""
