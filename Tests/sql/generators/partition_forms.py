"""The generator's forms for joins with tables that partitioned.py divides, and that are large enough for index joins."""

ROWS = 900
# The indexes of each table. Some have the columns of the partition key, some only a part of them, and some none.
INDEXES = {"o1": ["item"], "o2": ["item, shop", "tag, serial"], "o3": ["serial", "shop, item"]}
KEYS = ["item", "serial", "shop", "day", "tag"]


class PartitionForms:
    def setup_orders(self):
        values = f"g, nullif(g % 7, 6), g % 301, date '2024-01-01' + g % 5, chr(97 + g % 3) from generate_series(1, {ROWS}) g"
        statements = []
        for table, indexes in INDEXES.items():
            statements += [f"create table {table} (serial int, shop int, item int, day date, tag text)", f"insert into {table} select {values}"]
            statements += [f"create index on {table} ({columns})" for columns in indexes]
        # The wanted rows have wider types than the tables, some values that these lack, and a duplicate.
        return statements + [
            "create table wanted (id int, serial int8, shop int2, item int, day date, tag varchar)",
            "insert into wanted select serial, * from o1 where serial in (1, 6, 302, 304, 898)",
            "insert into wanted values (2, 1, 1, 1, '2024-01-02', 'b'), (3, 3, 4, 3, null, 'z'), (4, null, 9, null, '2023-01-01', null)",
            f"analyze wanted, {', '.join(INDEXES)}"]

    def order_match(self, outer, inner):
        """Returns equalities that usually include a selective one, sometimes with a further condition that can prune."""
        keys = {self.pick(KEYS[:2]), *self.random.sample(KEYS, self.random.randint(0, 3))}
        parts = [self.pick([f"{inner}.{key} = {outer}.{key}", f"{outer}.{key} = {inner}.{key}"]) for key in sorted(keys)]
        parts += self.pick([[], [], [self.fill(self.pick([
            f"{inner}.shop <comparison> {outer}.shop", f"{inner}.shop = {outer}.shop + <small>", f"{inner}.shop in (<small>, 4)",
            f"({inner}.shop = {outer}.shop or {inner}.shop is null)", f"{inner}.day <comparison> {outer}.day", f"{inner}.tag <> 'b'",
            f"{inner}.shop = (select max(shop) - <small> from wanted where id < 9)", f"{inner}.shop = any(array[{outer}.shop, 2])"]))]])
        self.random.shuffle(parts)
        return " and ".join(parts)

    def form_partition_join(self):
        table, other = self.pick(list(INDEXES)), self.pick(list(INDEXES))
        match, kind = self.order_match("w", "o"), self.pick(["", "", "left", "left", "right", "full"])
        rows, negation = f"from {table} o where {match}", self.pick(["", "not"])
        columns = ", ".join([self.pick(KEYS[:2]), *self.random.sample(KEYS[2:], self.random.randint(0, 2))])
        return self.pick([
            f"select w.id, o.serial from wanted w {kind} join {table} o on {match} where w.id is not null or o.serial < 9",
            f"select w.id, o.* from wanted w {self.pick(['', 'left'])} join {table} o on {match}",
            f"select id, {columns} from wanted {self.pick(['', 'left'])} join {table} using ({columns})",
            f"select w.id, o.serial, p.serial from wanted w join {table} o on {match} left join {other} p on {self.order_match('o', 'p')}",
            f"select id from wanted w where {negation} exists (select {rows})",
            f"select id from wanted w where ({columns}) {negation} in (select {columns} from {table})",
            f"select id, exists (select {rows}), (select count(*) {rows}) from wanted w",
            f"select id, l.* from wanted w left join lateral (select o.serial {rows} order by o.serial limit 2) l on true",
            f"select w.id, count(*), max(o.day) from wanted w, {table} o where {match} group by w.id"])

    def form_partition_join_write(self):
        table, match = self.pick(list(INDEXES)), self.order_match("w", "o")
        return self.pick([f"update {table} o set {self.pick(['shop = o.shop + 1', 'day = o.day - 2', 'item = -o.item'])} from wanted w where {match} returning o.*",
                          f"delete from {table} o using wanted w where {match} returning o.*"])
