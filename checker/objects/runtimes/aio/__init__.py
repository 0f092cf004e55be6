"""Runs asyncio services, on an event loop in which time stands still."""
