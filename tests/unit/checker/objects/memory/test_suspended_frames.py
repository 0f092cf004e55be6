"""The snapshot of a suspended frame does not depend on earlier snapshots."""

from checker.objects.memory.awaitables import _read_suspended


def gossip():
    sent = 1
    reply = yield
    yield lambda: sent, reply


def test_an_earlier_look_does_not_reorder_the_variables():
    watched, unwatched = gossip(), gossip()
    next(watched), next(unwatched)
    _read_suspended(watched)

    next(watched), next(unwatched)

    assert _read_suspended(watched) == _read_suspended(unwatched)
