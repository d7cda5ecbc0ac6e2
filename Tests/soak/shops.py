"""The workload of colocation groups, a cached table and commits across shards.

Each shop has a group with its partitions of `shops` and `sales`. A sale stays in that group, but reads `products` and refers to it. That
table rarely changes, so the nodes cache it. A transfer moves cash between two shops.
"""

from hotel import query
from workload import SQL_ERRORS, SQLClient

SHOPS, PRODUCTS, SALES_KEPT = 3, 10, 500

SCHEMA = f"""do $schema$ begin
    if to_regclass('shops') is not null then return; end if;
    perform set_config('filestore.shard_by', 'partition', true);
    create table products (k int primary key, price bigint not null);
    create table shops (k int primary key, cash bigint not null, sold bigint not null) partition by list (k);
    create table sales (shop int references shops, number bigint, product int references products on delete set null,
        primary key (shop, number)) partition by list (shop);
    for k in 0..{SHOPS - 1} loop
        execute format('create table shops_%s partition of shops for values in (%s)', k, k);
        execute format('create table sales_%s partition of sales for values in (%s)', k, k);
    end loop;
    insert into products select k, 0 from generate_series(0, {PRODUCTS - 1}) k;
    insert into shops select k, 0, 0 from generate_series(0, {SHOPS - 1}) k;
    grant select, insert, update, delete on products, shops, sales to app;
end $schema$"""

PROBLEMS = f"""
    select 'groups', format('the shops have the cash %s', sum(cash)) from shops having sum(cash) <> 0
    union all select 'groups', format('shop %s has the wrong rows for its %s sales', k, sold) from shops
        where least(sold, {SALES_KEPT}) <> (select count(*) from sales where shop = k)
    union all select 'caches', format('sale %s of shop %s refers to the removed product %s', number, shop, product) from sales
        where product + 0 not in (select k + 0 from products)"""


async def check_invariants(site):
    problems = await query(site, f"check the shops on the {site.name}", PROBLEMS)
    for check in ("groups", "caches"):
        site.results.check(check, [f"on the {site.name}, {text}" for name, text in problems if name == check])


class Shops:
    """The highest acknowledged price of product 0, and number of each shop's sales."""

    def __init__(self, site):
        self.site, self.price, self.sold = site, 0, [0] * SHOPS

    async def create(self):
        await query(self.site, "create the shops", SCHEMA)

    async def change_products(self, number):
        """Raises a price, or replaces the oldest of the other products. A removed key never returns, so an orphan would stay one."""
        if number % 2 == 0:
            await query(self.site, "raise a price", f"update products set price = {number + 1} where k = 0")
            self.price = number + 1
        else:
            await query(self.site, "replace a product", f"""
                with removed as (delete from products where k = (select min(k) from products where k > 0) returning k)
                insert into products select k + {PRODUCTS - 1}, 0 from removed""")
        self.site.results.operations["changes of the cached table"] += 1

    def make_clerk(self, site, seed, token):
        return Clerk(site, seed, token, self)


class Clerk(SQLClient):
    """Has no receipt, because that would add a shard to each commit. It therefore never retries, and does not count for the availability."""

    KIND = None
    # The chosen product may just have been removed.
    TRANSIENT = (*SQLClient.TRANSIENT, "23503")
    ROLLED_BACK = (*SQLClient.ROLLED_BACK, "23503")

    def __init__(self, site, seed, token, shops):
        super().__init__(site, seed, token, receipt=None)
        self.shops = shops

    async def request(self, deadline):
        try:
            await self.connect()
            await (self.transfer() if self.random.random() < 0.3 else self.sell(self.random.randrange(SHOPS)))
        except SQL_ERRORS as error:
            await self.recover(self.note_error(error), str(error))
        return None, None

    async def begin(self):
        await self.execute(f"begin isolation level {self.random.choice(('serializable', 'repeatable read', *['read committed'] * 3))}")

    async def transfer(self):
        await self.begin()
        amount = self.random.randint(-100, 100)
        for shop, change in zip(sorted(self.random.sample(range(SHOPS), 2)), (amount, -amount)):
            await self.execute("update shops set cash = cash + $2 where k = $1", shop, change)
        await self.execute("commit")
        self.results.operations["transfers between groups"] += 1

    async def sell(self, shop):
        known_price, known_sold = self.shops.price, self.shops.sold[shop]
        await self.begin()
        [product] = await self.execute("select k from products order by k offset $1 limit 1", self.random.randrange(PRODUCTS))
        price, sold = await self.execute("select price, sold from shops s, products p where s.k = $1 and p.k = 0", shop)
        self.results.check("caches", [f"n{self.node} has read the price {price} after {known_price}"] if price < known_price else [])
        self.results.check("groups", [f"n{self.node} has read {sold} sales of shop {shop} after {known_sold}"] if sold < known_sold else [])
        [number] = await self.execute("update shops set sold = sold + 1 where k = $1 returning sold", shop)
        await self.execute("insert into sales values ($1, $2, $3)", shop, number, product)
        await self.execute("delete from sales where shop = $1 and number = $2", shop, number - SALES_KEPT)
        await self.execute("commit")
        self.shops.sold[shop] = max(self.shops.sold[shop], number)
        self.results.operations["sales in one group"] += 1
