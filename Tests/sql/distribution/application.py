"""TPC-C as an ordinary role and without retries, with a policy, a trigger and expiry."""

import re

import postgres
import tpcc

from .site import log, require, require_equal

ROLE = "clerk"
# The column that has the warehouse. The table `item` belongs to none, and stays as it is.
KEYS = {"warehouse": "w_id", "district": "d_w_id", "customer": "c_w_id", "history": "h_w_id", "stock": "s_w_id", "orders": "o_w_id",
        "new_order": "no_w_id", "order_line": "ol_w_id", "receipt": "w_id", "reminder": "w_id"}
# A receipt has no key, so a trigger that fires twice shows. The reminder of every fifth order never expires.
TABLES = """
    create table receipt (w_id int, d_id int, o_id int, source text);
    create table reminder (w_id int, d_id int, o_id int, due timestamptz, primary key (w_id, d_id, o_id))"""
FEATURES = f"""
    create function confirm() returns trigger language plpgsql as $$
      begin
        insert into receipt values (new.o_w_id, new.o_d_id, new.o_id, tg_table_name);
        insert into reminder values (new.o_w_id, new.o_d_id, new.o_id, case when new.o_id % 5 <> 0 then now() + interval '3 s' end);
        return null;
      end $$;
    create trigger confirm after insert on orders for each row execute function confirm();
    alter table reminder set (expiry_column = 'due');
    create role {ROLE} login;
    grant select, insert, update, delete on all tables in schema public to {ROLE};
    alter table history enable row level security;
    create policy recent on history using (h_date > '2001-01-01');
    alter table customer enable row level security;
    create policy rated on customer using (c_credit in ('GC', 'BC'))"""
CLIENTS_PER_NODE = 2
# A change of leader aborts a transaction only if another one has taken one of its locks, or if its node has not reached the new leader in time.
LOST_LOCK = re.compile(r"^pgbench: client \d+ got an error in command .* the transaction lost a lock because the shard's leader changed, and .*\n"
                       r"(?:(?!pgbench: ).*\n)*", re.M)
END_OF_FAILED_TRANSACTION = re.compile(r"^pgbench: client \d+ ends the failed transaction .*\n", re.M)


class Application:
    """Every running node has clients. `rate` is the number of their transactions per second, for all nodes of the smallest cluster."""

    def __init__(self, site, scale, rate, add_cleanup):
        self._site = site
        self._scale = scale
        self._rate_per_node = rate / len(site.cluster.processes)
        self._add_cleanup = add_cleanup
        self._token = site.cluster.make_token(ROLE)
        self._terminals = {}
        # The number of characters of each node's messages that have been examined.
        self._examined = {}
        self.outcome = tpcc.Outcome()
        # Whether a node has been killed since the last call of `verify`.
        self._may_lose_locks = False
        tpcc.load(self._server(), scale)
        site.sql(TABLES)
        site.sql(FEATURES)
        self._totals = tpcc.totals(self._server())

    def _server(self, node=None, **variables):
        return tpcc.Server("", {**postgres.environment(self._site.cluster, node or self._site.node), **variables})

    # -- clients

    def start_clients(self, *nodes):
        for node in nodes:
            server = self._server(node, PGUSER=ROLE, PGPASSWORD=self._token)
            self._terminals[node] = tpcc.Terminals([server], self._scale, CLIENTS_PER_NODE, rate=self._rate_per_node, has_home=False, retries=False)
            self._examined[node] = 0
            self._add_cleanup(self._terminals[node].close)

    def stop_clients(self, *nodes):
        for node in nodes:
            outcome = self._terminals.pop(node).stop()
            self.outcome += outcome
            self._examine(node, outcome.errors)

    def kill_node(self, node):
        """Kills a node, and starts it again once every warehouse has taken an order without it. Only its own clients may be lost."""
        self.require_no_errors()
        self._may_lose_locks = True
        self._site.cluster.kill(node)
        self.outcome += self._terminals.pop(node).stop()
        self.wait_for_orders()
        self._site.start(node)
        self.start_clients(node)

    def _examine(self, node, errors):
        new = errors[self._examined[node]:]
        self._examined[node] = len(errors)
        unexpected = END_OF_FAILED_TRANSACTION.sub("", LOST_LOCK.sub("", new) if self._may_lose_locks else new)
        require(not unexpected.strip(), f"statements have failed on n{node}:\n{tpcc.with_statements(unexpected)[:6000]}")

    def require_no_errors(self):
        for node, terminals in self._terminals.items():
            self._examine(node, terminals.errors())

    def wait_for_orders(self):
        """Waits until every warehouse has committed another order."""
        def counters():
            return set(self._site.sql("select d_w_id, sum(d_next_o_id) from district group by 1"))

        before = self._site.eventually("the districts can be read", counters)
        self._site.eventually("every warehouse takes orders", lambda: require_equal("idle warehouses", counters() & before, set()), self.require_no_errors)

    # -- checks

    def verify(self):
        """Checks all that must hold while the clients run."""
        self.wait_for_orders()
        require_equal("violated conditions", set(tpcc.violations(self._server(), self._scale).items()), set())
        self._verify_trigger()
        self._verify_policy()
        self._wait_for_expiry(self._site.value("select now()::text"))
        self.require_no_errors()
        self._may_lose_locks = False

    def _verify_trigger(self):
        entered = f"select o_w_id, o_d_id, o_id, 'orders' from orders where o_id > {self._scale.customers}"
        wrong = self._site.sql(f"""
            select 'missing', * from ({entered} except all table receipt) missing
            union all select 'unexpected', * from (table receipt except all {entered}) unexpected""")
        require(not wrong, f"the trigger has not fired once for each order: {wrong[:8]}")

    def _verify_policy(self):
        query = "select count(*) filter (where h_date < '2001-01-01'), count(*) from history"
        (hidden, visible), = self._site.sql(query, user=ROLE, password=self._token)
        require(hidden == 0 and visible > 0, f"the policy shows {hidden} old rows among {visible}")
        for leaf in set(self._site.leaves("history")) - {"history"}:
            try:
                rows = self._site.sql(f"select count(*) from {leaf}", user=ROLE, password=self._token)
            except tpcc.Failure as failure:
                require(str(failure).startswith("42501"), str(failure))
            else:
                raise tpcc.Failure(f"the partition {leaf} bypasses the policy: {rows}")

    def _wait_for_expiry(self, time):
        """Waits until the rows are gone that are due before this time."""
        overdue = f"select w_id, d_id, o_id from reminder where due < '{time}'"
        self._site.eventually("the due rows have expired", lambda: require_equal("due rows", set(self._site.sql(overdue)), set()), self.require_no_errors)
        lost = self._site.sql("select w_id, d_id, o_id from receipt where o_id % 5 = 0 except select w_id, d_id, o_id from reminder")
        require(not lost, f"rows without a time have expired: {lost[:8]}")

    def finish(self):
        """Stops the clients, and checks that the tables have exactly the transactions that were acknowledged."""
        self.stop_clients(*list(self._terminals))
        tpcc.verify(self._server(), self._scale, self._totals, self.outcome)
        self._verify_trigger()
        self._wait_for_expiry("infinity")
        log(f"{sum(self.outcome.completed.values())} transactions; {self.outcome.retries} have failed; "
            f"{self.outcome.lost_clients} clients of killed nodes were lost")
