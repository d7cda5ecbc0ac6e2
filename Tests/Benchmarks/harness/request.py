"""A request for h2load to send, and the counters that prove that it was executed."""


class Request:
    """`counters()` returns values that must each increase by exactly the number of requests, or by at least that if they
    also count the server's own work. `children` are the processes of the system under test."""

    def __init__(self, system, children, uri, headers, body, counters, is_write, *, counts_own_work=False):
        self.system, self.children = system, children
        self.uri, self.headers, self.body = uri, headers, body
        self.counters, self.is_write, self.counts_own_work = counters, is_write, counts_own_work
