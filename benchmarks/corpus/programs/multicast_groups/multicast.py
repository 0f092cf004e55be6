"""Group membership in the style of IGMP: a router queries its hosts, and forgets the ones that stay silent."""

QUERY_TICKS = 4
MEMBER_TICKS = 20
QUERIER_TICKS = 10


class Router:
    """The router with the lowest name queries. The other one listens, and takes over after a silence."""

    def __init__(self, name, others, send):
        self.name, self.others, self.send = name, others, send
        self.members = {}  # host -> ticks until it is forgotten
        self.standby = 0  # ticks until this router becomes the querier
        self.interval = QUERY_TICKS
        self.wait = 0

    def tick(self):
        self.members = {host: left - 1 for host, left in self.members.items() if left > 1}
        if self.standby:
            self.standby -= 1
            return
        self.wait -= 1
        if self.wait <= 0:
            self.wait = self.interval
            for other in self.others:
                self.send(other, "query")
            if not self.members:  # save traffic on an empty network
                self.interval = min(2 * self.interval, 32)

    def receive(self, sender, message):
        if message == "report":
            self.members[sender] = MEMBER_TICKS
            self.interval = QUERY_TICKS
            self.wait = min(self.wait, self.interval)
        elif sender < self.name:
            self.standby = QUERIER_TICKS


class Host:
    """Answers queries at its next tick. After a burst of queries, it stays quiet for some ticks."""

    def __init__(self, routers, send):
        self.routers, self.send = routers, send
        self.queries = 0
        self.quiet = 0

    def tick(self):
        if self.quiet:
            self.quiet -= 1
        elif self.queries:
            self.queries = 0
            for router in self.routers:
                self.send(router, "report")

    def receive(self, sender, message):
        if self.quiet:
            return
        self.queries += 1
        if self.queries > 3:
            self.quiet = 6
