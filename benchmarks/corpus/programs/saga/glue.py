from saga import SUPPLIERS, Agency, Supplier

from checker import ObjectSystem

CAPACITY = {"flights": 5, "hotels": 3}


async def make(name, node):
    service = Agency() if name == "agency" else Supplier(CAPACITY[name])
    await service.start()
    return service


system = ObjectSystem(["agency", *SUPPLIERS], make, events={"order": Agency.order})


def all_or_nothing(nodes):
    for trip, status in nodes["agency"].trips.status.items():
        booked = [nodes[name].trips.status.get(trip) == "booked" for name in SUPPLIERS]
        assert status != "confirmed" or all(booked), f"trip {trip} is confirmed, but lacks a booking"
        assert status != "cancelled" or not any(booked), f"trip {trip} is cancelled, but has a booking"


def all_sagas_ended(nodes):
    return all(status in ("confirmed", "cancelled") for status in nodes["agency"].trips.status.values())
