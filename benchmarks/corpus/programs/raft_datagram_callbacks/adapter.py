from checker import RaftAdapter


def server(s):
    peer = s.peer
    return {
        "role": peer.state,
        "term": peer.current_term,
        "vote": peer.voted_for and f"s{peer.voted_for - 7000}",
        "log": peer.entries,
        "commit": peer.commit_index,
        "applied": peer.last_applied,
        "data": peer.store,
    }


raft = RaftAdapter(
    "python peer.py 700{number} {all:700{number}}",
    command=lambda s, number: s.peer.submit({"x": number}),
    server=server,
)
