"""The generator's forms for row-level security and security barriers. The views apply the policies for their owner."""

VIEWS = ["by_policy", "by_barrier"]


class SecurityForms:
    def setup_security(self):
        return ["create table secured as select * from t1", "create index on secured (id)", "create index on secured (c_int4)",
                "alter table secured enable row level security", "grant select on secured, t2 to pg_monitor",
                "create policy odd on secured using (id % 2 = 1)",
                "create policy listed on secured using (id in (select id from t2 where c_bool))",
                "create policy thirds on secured as restrictive using ((select id % 3) > 0)",
                "create view by_policy as select * from secured", "alter view by_policy owner to pg_monitor",
                "create view by_barrier with (security_barrier) as select * from t2 where (select id % 3) > 0"]

    def form_hidden_rows(self):
        """The division fails exactly for hidden rows."""
        self.aliases.append("a")
        join = f"{self.pick(['', 'left'])} join {self.source('b')} on {self.equality('a', 'b')}" if self.random.random() < 0.5 else ""
        outputs = self.pick(["a.id, a.c_text", "count(*), sum(6 / (a.id % 3))"])
        return f"select {outputs} from {self.pick(VIEWS)} a {join} where 2 / (a.id % 3) > 0 and {self.condition()}"
