"""Creates the tables and their initial rows. Every load of one scale has the same rows."""

import dataclasses
import random
import re
import string

from .server import sections

DISTRICTS = 10
SYLLABLES = ["BAR", "OUGHT", "ABLE", "PRI", "PRES", "ESE", "ANTI", "CALLY", "ATION", "EING"]
LOADED_AT = "2000-01-01 00:00:00"
NULL = r"\N"
# The constant C of NURand for last names. Clause 2.1.6.1 restricts the difference between the two.
NAME_SHIFT_OF_LOAD, NAME_SHIFT_OF_RUN = 86, 157


@dataclasses.dataclass(frozen=True)
class Scale:
    """The size of a database. At 100 `percent`, a warehouse has the specified number of rows, which is about 500,000."""

    warehouses: int
    percent: int = 100

    @property
    def items(self):
        return 1000 * self.percent

    @property
    def customers(self):
        """The customers of a district, and also its initial orders."""
        return 30 * self.percent

    @property
    def delivered_orders(self):
        """The initial orders of a district that have been delivered."""
        return 21 * self.percent

    @property
    def last_names(self):
        return 10 * self.percent

    def mask(self, specified):
        """Returns the constant A of NURand, reduced like the range of values so that the skew stays similar."""
        return 2 ** (specified * self.percent // 100).bit_length() - 1


class Population:
    """Has a generator for each table, which yields rows in the order of the columns and of the primary key."""

    def __init__(self, scale):
        self.scale = scale
        self.random = random.Random(0)
        # Strings are cut from these, because choosing each character would take longer than the load.
        self.letters = "".join(self.random.choices(string.ascii_letters + string.digits, k=1 << 16))
        self.digits = "".join(self.random.choices(string.digits, k=1 << 16))

    def text(self, shortest, longest=None, source=None):
        source = source or self.letters
        length = self.random.randint(shortest, longest) if longest else shortest
        start = self.random.randrange(len(source) - length)
        return source[start:start + length]

    def decimal(self, lowest, highest, places):
        """The bounds are in units of the last place."""
        return f"{self.random.randint(lowest, highest) / 10 ** places:.{places}f}"

    def address(self):
        state = "".join(self.random.choices(string.ascii_uppercase, k=2))
        return self.text(10, 20), self.text(10, 20), self.text(10, 20), state, self.text(4, source=self.digits) + "11111"

    def product_data(self):
        data = self.text(26, 50)
        if self.random.random() >= 0.1:
            return data
        start = self.random.randint(0, len(data) - 8)
        return data[:start] + "ORIGINAL" + data[start + 8:]

    def last_name(self, customer):
        """The first third of the customers has each name once, so a search by name always finds one."""
        names, number = self.scale.last_names, customer - 1
        if number >= names:
            number = ((self.random.randint(0, self.scale.mask(255)) | self.random.randrange(names)) + NAME_SHIFT_OF_LOAD) % names
        return "".join(SYLLABLES[int(digit)] for digit in f"{number:03}")

    def in_each_district(self, first, last):
        return ((district, number) for district in range(1, DISTRICTS + 1) for number in range(first, last + 1))

    @staticmethod
    def line_count(warehouse, district, order):
        """A random number that is the same for `orders` and `order_line`."""
        return random.Random((warehouse * DISTRICTS + district) << 16 | order).randint(5, 15)

    def item(self):
        for item in range(1, self.scale.items + 1):
            yield item, self.random.randint(1, 10_000), self.text(14, 24), self.decimal(100, 10_000, 2), self.product_data()

    def warehouse(self, warehouse):
        yield warehouse, self.text(6, 10), *self.address(), self.decimal(0, 2000, 4), 10 * self.scale.customers * DISTRICTS

    def district(self, warehouse):
        customers = self.scale.customers
        for district in range(1, DISTRICTS + 1):
            yield warehouse, district, self.text(6, 10), *self.address(), self.decimal(0, 2000, 4), 10 * customers, customers + 1

    def customer(self, warehouse):
        for district, customer in self.in_each_district(1, self.scale.customers):
            credit = "BC" if self.random.random() < 0.1 else "GC"
            yield (warehouse, district, customer, self.text(8, 16), "OE", self.last_name(customer), *self.address(),
                   self.text(16, source=self.digits), LOADED_AT, credit, 50_000, self.decimal(0, 5000, 4), -10, 10, 1, 0, self.text(300, 500))

    def history(self, warehouse):
        for district, customer in self.in_each_district(1, self.scale.customers):
            yield warehouse, district, warehouse, district, customer, LOADED_AT, 10, self.text(12, 24)

    def stock(self, warehouse):
        for item in range(1, self.scale.items + 1):
            yield warehouse, item, self.random.randint(10, 100), *(self.text(24) for _ in range(DISTRICTS)), 0, 0, 0, self.product_data()

    def orders(self, warehouse):
        count = self.scale.customers
        for district in range(1, DISTRICTS + 1):
            for order, customer in enumerate(self.random.sample(range(1, count + 1), count), start=1):
                carrier = self.random.randint(1, 10) if order <= self.scale.delivered_orders else NULL
                yield warehouse, district, order, customer, LOADED_AT, carrier, self.line_count(warehouse, district, order), 1

    def new_order(self, warehouse):
        for district, order in self.in_each_district(self.scale.delivered_orders + 1, self.scale.customers):
            yield warehouse, district, order

    def order_line(self, warehouse):
        for district, order in self.in_each_district(1, self.scale.customers):
            is_delivered = order <= self.scale.delivered_orders
            for line in range(1, self.line_count(warehouse, district, order) + 1):
                yield (warehouse, district, order, line, self.random.randint(1, self.scale.items), warehouse,
                       LOADED_AT if is_delivered else NULL, 5, 0 if is_delivered else self.decimal(1, 999_999, 2), self.text(24))


def copy(table, rows):
    return f"copy {table} from stdin;\n" + "".join("\t".join(map(str, row)) + "\n" for row in rows) + "\\.\n"


def load(server, scale, partitions=0):
    """Creates and fills the tables in the current schema.

    With `partitions`, every table except `item` is divided into that many equal ranges of warehouses. Where those are stored depends on
    the `filestore.shard_by` of the server's sessions.
    """
    assert 0 <= partitions <= scale.warehouses, "every partition needs a warehouse"
    schema = sections("schema.sql")
    tables = re.findall(r"create table (\w+) [^;]* partition by", schema["tables"])
    if partitions:
        bounds = [1 + scale.warehouses * number // partitions for number in range(partitions + 1)]
        server.sql(schema["tables"] + "".join(
            f"create table {table}_{first} partition of {table} for values from ({first}) to ({end});\n"
            for table in tables for first, end in zip(bounds, bounds[1:])))
    else:
        server.sql(re.sub(r" partition by range \(\w+\)", "", schema["tables"]))
    population = Population(scale)
    server.sql(copy("item", population.item()))
    for warehouse in range(1, scale.warehouses + 1):
        server.sql("".join(copy(table, getattr(population, table)(warehouse)) for table in tables))
    server.sql(schema["after the rows"])
