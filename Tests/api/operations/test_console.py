"""The web console in headless Chromium, against three real nodes.

Every test also fails on a script error, a violation of the Content-Security-Policy, or a request to another origin.
"""

import concurrent.futures
import json
import os
import re
import subprocess
import unittest
import urllib.parse

from selenium.webdriver.common.keys import Keys

from browser import Browser
from cluster import FSCLUSTER, Cluster

# The shortcut, the title, and an element with some text that the page shows only if it has loaded its data.
PAGES = [
    ("m", "Metrics", ".legend", "n3"),
    ("n", "Nodes", "td", "127.0.0.1"),
    ("h", "Shards", ".tile strong", "filestore (main shard)"),
    ("j", "Jobs", "td", "Split"),
    ("r", "Replication", "h3", "no standby"),
    ("b", "Backups", "h3", "No backups"),
    ("e", "Events", "td .badge", "Info"),
    ("c", "Settings", "td", "dead-after"),
    ("k", "Leases", "h3", "no leases"),
    ("w", "Watches", "h3", "no open watches"),
    ("q", "SQL editor", "option", "archive"),
    ("t", "Tables", "td", "people"),
    ("s", "Statements", "td", "pg_sleep"),
    ("l", "Slow statements", "td", "pg_sleep"),
    ("a", "Active queries", "h2", "Sessions"),
    ("p", "Replication slots", "h3", "no replication slots"),
    ("u", "Users", "td", "admin"),
    ("o", "Overview", ".banner", "No problems detected"),
]
# As markup, this would add elements of the class `injected`. It is short enough for a name.
MARKUP = """<b class=injected>'&amp;"é/%#?<img class=injected src=x>"""
TIME = r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d"
SIZE = r"[1-9][\d.]* [KMGT]iB"

cluster = browser = None


def setUpModule():
    global cluster, browser
    cluster = Cluster("console")
    unittest.addModuleCleanup(cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
    cluster.token = cluster.make_token("admin")
    cluster.settings = {node: {"FILESTORED_ZONE": f"hall{node}", "FS_TEST_TRAFFIC_SECONDS": "3"} for node in (1, 2, 3)}
    cluster.start()
    cluster.wait_ready()
    sql("create table people (id bigint primary key, name text not null default 'nobody')")
    sql("create index by_name on people (name)")
    sql("insert into people values (1, 'Ada'), (2, 'Grace')")
    sql("create database archive")
    sql("create schema old", "archive")
    sql("create view old.answers as select 42 as answer", "archive")
    table = {"name": "hashed", "columns": [{"name": "k", "type": "text"}], "primary_key": ["k"], "partition": "hash", "shards": 2}
    assert cluster.call("POST", "/v1/tables", table).status == 201
    browser = Browser(cluster.url(1, ""))
    unittest.addModuleCleanup(browser.close)


def sql(statement, database="filestore"):
    response = cluster.call("POST", "/v1/sql", {"statement": statement, "database": database}, {"fs-timeout-ms": "50000"})
    assert response.status == 200, response.body
    return response.json["rows"]


def restart(*nodes):
    for node in set(nodes) - set(cluster.processes):
        cluster.start(node)
    cluster.wait_ready()
    cluster.wait(lambda: cluster.call("GET", "/v1/cluster").json["health"] == "ok", "the cluster is healthy")


def rows(label):
    """Returns the rows of a table on the page, each as a dictionary from the titles of the columns to the texts."""
    return browser.script("""
        const table = document.querySelector(`table[aria-label="${arguments[0]}"]`);
        const [head, ...rest] = [...(table?.rows ?? [])].map((row) => [...row.cells].map((cell) => cell.textContent));
        return rest.map((cells) => Object.fromEntries(head.map((title, index) => [title, cells[index]])))""", label)


def wait_for_row(label, **patterns):
    """Waits for a row whose cells match these regular expressions, and returns it. A keyword is the start of a column's title."""
    def matches(row):
        cells = {keyword: next(text for title, text in row.items() if title.lower().startswith(keyword.replace("_", " "))) for keyword in patterns}
        return all(re.fullmatch(pattern, cells[keyword]) for keyword, pattern in patterns.items())

    return browser.wait(lambda: next(filter(matches, rows(label)), None), f"{label} has a row with {patterns}")


def quoted(text, mark):
    return mark + text.replace(mark, mark * 2) + mark


class Case(unittest.TestCase):
    def setUp(self):
        browser.show_login()

    def tearDown(self):
        self.assertEqual(browser.errors(), [])
        urls = browser.requested_urls()
        self.assertIn(f"{browser.origin}/console/app.js", urls)
        self.assertEqual([url for url in urls if not url.startswith(f"{browser.origin}/")], [])


class Login(Case):
    def stored(self):
        return browser.script("return JSON.stringify([{...sessionStorage}, {...localStorage}, document.cookie, location.href])")

    def submit_password(self, user, password):
        browser.wait_for("input[name=user]:focus")
        browser.press(user, Keys.TAB, password, Keys.ENTER)

    def test_a_wrong_token_is_rejected(self):
        browser.submit_token(cluster.make_token("admin", key=cluster.make_key("other.key")))
        browser.wait_for("form [role=alert]", "token")
        self.assertEqual(browser.texts("nav"), [])
        self.assertNotIn("fst1", self.stored())

    def test_a_session_survives_a_reload_and_ends_when_its_token_is_revoked(self):
        serial = os.urandom(16).hex()
        browser.submit_token(cluster.make_token("admin", serial=serial))
        browser.wait_for(".user", "admin")
        browser.driver.refresh()
        browser.wait_for(".banner")
        self.assertEqual(cluster.call("POST", "/v1/revocations", {"kind": "token", "serial": serial}).status, 204)
        browser.wait_for("form [role=alert]", "Your session has ended")
        self.assertNotIn("fst1", self.stored())

    def test_signing_out_does_not_revoke_the_users_own_token(self):
        browser.submit_token(cluster.token)
        browser.click("[aria-label='Sign out']")
        browser.wait_for("input[name=user]")
        self.assertNotIn("fst1", self.stored())
        self.assertEqual(cluster.call("GET", "/v1/cluster").status, 200)

    def test_a_password_is_exchanged_for_a_token_that_signing_out_revokes(self):
        sql("create role olga login password 'correct: horse' in role pg_monitor")
        self.submit_password("olga", "wrong")
        browser.wait_for("form [role=alert]")
        browser.paste("correct: horse")
        browser.press(Keys.ENTER)
        browser.wait_for(".user", "olga")
        browser.wait_for(".banner", "The cluster")
        session = json.loads(browser.script("return sessionStorage.session"))
        self.assertEqual(sorted(session), ["serial", "token"])
        self.assertNotIn("correct", self.stored())
        self.assertEqual(cluster.call("GET", "/v1/cluster", token=session["token"]).status, 200)
        browser.click("[aria-label='Sign out']")
        browser.wait_for("input[name=user]")
        cluster.wait(lambda: cluster.call("GET", "/v1/cluster", token=session["token"]).status == 401, "the token is revoked")

    def test_a_password_works_without_a_quorum_and_is_not_stored(self):
        sql("create role quinn login password 'no quorum' in role pg_monitor")
        # A node without a quorum knows only the users that existed when it last read the policy.
        self.assertEqual(cluster.call("GET", "/v1/identity", token=cluster.make_token("quinn")).status, 200)
        self.addCleanup(restart, 2, 3)
        cluster.kill(2, 3)
        self.submit_password("quinn", "no quorum")
        browser.wait_for(".banner", "Unavailable")
        self.assertEqual(browser.script("return sessionStorage.length + localStorage.length"), 0)

    def test_a_user_without_pg_monitor_can_still_use_the_editor(self):
        sql("create role pat login password 'battery staple'")
        self.submit_password("pat", "battery staple")
        browser.wait_for(".forbidden", "pg_monitor")
        browser.open("sql", "SQL editor")
        browser.run_sql("select current_user")
        browser.wait_for(".grid td", "pat")


class SignedIn(Case):
    def setUp(self):
        super().setUp()
        browser.submit_token(cluster.token)
        browser.wait_until_loaded("Overview")


class Pages(SignedIn):
    def test_shortcuts_reach_every_page_and_each_shows_its_data(self):
        sql("select pg_sleep(1.1)")
        self.assertCountEqual(browser.texts("nav a"), [title for _, title, _, _ in PAGES])
        for key, title, selector, text in PAGES:
            browser.press("g", key)
            browser.wait_until_loaded(title)
            browser.wait_for(f"main {selector}", text)
            self.assertEqual(browser.texts("main [role=alert]"), [], title)

    def test_the_overview_shows_the_last_check(self):
        def check():
            subprocess.run([FSCLUSTER, "check", "--table", "behind", "--directory", cluster.path], capture_output=True, timeout=120)
            browser.driver.refresh()

        sql("create table behind (id serial)")
        sql("insert into behind values (5)")
        check()
        browser.wait_for(".banner .problems", "A check has found 1 problem in table public.behind of database filestore.")
        sql("delete from behind")
        check()
        browser.wait_for(".banner", "UTC, no problems.")
        sql("drop table behind")

    def test_the_overview_names_a_transaction_that_blocks_a_writer(self):
        holder = cluster.call("POST", "/v1/transactions", {}).json["id"]
        path = "/v1/tables/hashed/rows/blocked"
        self.assertLess(cluster.call("PUT", path, {}, {"fs-transaction": holder}).status, 300)
        with concurrent.futures.ThreadPoolExecutor() as threads:
            threads.submit(cluster.call, "DELETE", path, None, {"fs-timeout-ms": "50000"})
            try:
                browser.wait_for(".problems li", f"/v1/transactions/{holder}/rollback")
            finally:
                cluster.call("POST", f"/v1/transactions/{holder}/rollback")
        browser.wait_for(".banner", "No problems detected")

    def test_the_map_and_its_details_work_by_keyboard_and_a_refresh_keeps_the_focus(self):
        browser.press(Keys.TAB, holding=[Keys.SHIFT])
        browser.tab_to("nav a", "Shards")
        browser.press(Keys.ENTER)
        browser.tab_to(".tile")
        (first,) = browser.texts(":focus span:last-child")
        browser.press(Keys.ARROW_RIGHT)
        (second,) = browser.texts(".tile:focus span:last-child")
        shard = second.split(" · ")[0]
        self.assertNotEqual(first.split(" · ")[0], shard)
        count = len(browser.texts(".tile"))
        sql("create database later")
        browser.wait(lambda: len(browser.texts(".tile")) > count, "the map has the new shard")
        browser.press(Keys.ENTER)
        browser.wait_until_loaded(shard)
        browser.tab_to("td a", "n2")
        browser.press(Keys.ENTER)
        browser.wait_until_loaded("Node n2")
        browser.wait_for(".facts", f"127.0.0.1:{cluster.ports[1]}")

    def test_groups_are_shown_with_the_statements_that_cross_them(self):
        sql("create table apart (id bigint primary key) with (colocation = 'elsewhere')")
        self.addCleanup(sql, "drop table apart")
        # A join with an empty table would not read the other one.
        sql("insert into apart values (1)")
        # The page shows 50 statements at a time.
        sql("select fs_reset_statement_statistics()")
        sql("select count(*) from apart, people")
        browser.open("shards", "Shards")
        wait_for_row("Shards", name=r"elsewhere \(group\)", tables="apart", stored_entries=".+")
        browser.open("statements", "Statements")
        browser.wait_for("th:nth-child(5)", "Across groups")
        browser.wait_for("td", "apart, people")
        self.assertEqual([count for text, count in zip(browser.texts("td:first-child"), browser.texts("td:nth-child(5)")) if "apart, people" in text], ["1"])

    def test_a_shard_shows_its_busiest_tenants(self):
        sql("create table visits (tenant text primary key) partition by hash (tenant)")
        self.addCleanup(sql, "drop table visits")
        sql("create table visits_0 partition of visits for values with (modulus 1, remainder 0)")
        sql("do $$ begin for i in 1..1000 loop delete from visits where tenant = 'acme'; end loop; end $$")
        shard = cluster.call("GET", "/v1/shards?table=visits").json["shards"][0]["id"]
        browser.open(f"shards/{shard}", f"Shard {shard}")
        browser.wait_for("td", "acme")

    def test_a_table_is_sorted_and_filtered_by_keyboard(self):
        browser.open("nodes", "Nodes")
        browser.tab_to("th button", "Node")
        browser.press(Keys.ENTER)
        browser.wait(lambda: browser.texts("td a") == ["n3", "n2", "n1"], "the order is reversed")
        browser.press("/", "n2")
        browser.wait(lambda: browser.texts("td a") == ["n2"], "only n2 is listed")

    def test_the_charts_show_requests_to_another_node(self):
        def shows(series, request):
            request()
            rate, *latencies = [text.removeprefix(series) for text in browser.texts(".live .legend li") if text.startswith(series)]
            return rate not in ("0/s", "–") and all(latency.endswith((" µs", " ms", " s")) for latency in latencies)

        browser.wait_for(".live .legend")
        browser.wait(lambda: shows("Row API writes", lambda: cluster.call("PUT", "/v1/tables/hashed/rows/a", {}, node=2)), "writes appear")
        browser.wait(lambda: shows("SQL statements", lambda: sql("select 1")), "statements appear")
        browser.wait(lambda: shows("SQL writes", lambda: sql("update people set name = name")), "the writes of SQL appear")
        browser.tab_to(".plot")
        browser.press(Keys.ARROW_LEFT)
        browser.wait_for(".chart-time", "UTC")

    def test_the_last_day_is_merged_from_the_nodes_and_shows_its_gaps(self):
        def sample(start, nodes, statements):
            unused = dict.fromkeys(("sql_writes", "sql_p99_us", "row_reads", "row_read_p99_us", "row_writes", "row_write_p99_us"), 0)
            return {"start": start, "duration_ms": 300_000, "nodes": nodes, "missing_nodes": 3 - nodes, "sql_statements": statements, **unused}

        def copy(end, *samples):
            return {"interval_seconds": 300, "intervals": 288, "end": end, "samples": samples}

        # n1 was cut off in the first interval, no node has recorded the second, and n3 has a wrong clock.
        copies = {"n1": copy(90_000, sample(88_800, 1, 300), sample(89_700, 3, 0)),
                  "n2": copy(90_000, sample(88_800, 2, 600), sample(89_400, 3, 900)), "n3": copy(9_000_000)}
        merged = browser.driver.execute_async_script("""
            const [copies, done] = arguments;
            const original = fetch;
            window.fetch = (path, options) =>
                path.endsWith('/traffic') ? Promise.resolve(Response.json(copies[path.split('/')[3]])) : original(path, options);
            import('/console/lib/traffic.js').then(({ loadTraffic }) => loadTraffic(Object.keys(copies))).then(({ samples }) =>
                done(samples.slice(-4).map((one) => [one.cluster?.statements ?? null, one.note || null])))""", copies)
        self.assertEqual(merged, [[2, "1 node not counted"], [None, "not recorded"], [3, None], [0, None]])

    def test_the_last_day_is_shown_after_a_reload(self):
        def is_recorded():
            sql("update people set name = name")
            # The nodes begin an interval at slightly different times, so they may disagree about the first writes.
            return sum(sample["sql_writes"] > 0 for sample in cluster.call("GET", "/v1/nodes/n2/traffic").json["samples"][-2:]) == 2

        def shows_writes():
            browser.press(Keys.ARROW_LEFT)
            return any(re.fullmatch(r"SQL writes[\d.]*[1-9].*", text) for text in browser.texts(".last-day .legend li"))

        cluster.wait(is_recorded, "two intervals have writes")
        browser.driver.refresh()
        browser.tab_to(".last-day .plot")
        browser.wait(shows_writes, "the cursor is on that interval")

    def test_the_root_leads_to_the_console(self):
        browser.driver.get(f"{browser.origin}/")
        browser.wait_until_loaded("Overview")

    def test_nodes_have_a_zone_and_free_space(self):
        browser.open("nodes", "Nodes")
        for node in 1, 3:
            wait_for_row("Nodes", node=f"n{node}", zone=f"hall{node}", free_disk=SIZE)

    def test_partitions_are_shown_with_their_parent_and_their_groups_can_be_told_apart(self):
        sql("create table sales (id bigint primary key, note text)")
        self.addCleanup(sql, "drop table sales")
        sql("insert into sales select n, md5(n::text) from generate_series(1, 3000) n")
        sql("call fs_distribute('{sales:id}', groups => 2)")
        cluster.wait(lambda: sql("select count(*) from pg_inherits where inhparent = 'sales'::regclass") == [[2]], "the table is distributed")
        browser.open("tables", "Tables")
        wait_for_row("Tables", name="sales", kind="Partitioned table", partitions="2", size=SIZE)
        self.assertEqual([row["Name"] for row in rows("Tables") if "sales" in row["Name"]], ["sales"])
        browser.click("td a", "sales")
        for number in 0, 1:
            wait_for_row("Partitions", name=f"sales_{number}_of_2", bound=f".*remainder {number}.*", size=SIZE)
            wait_for_row("Shards", name=f"Hash {number} of 2, filestore", tables=f"sales_{number}_of_2")
        browser.click("[aria-label=Partitions] a", "sales_1_of_2")
        browser.wait_for(".toolbar", "Partition of sales FOR VALUES")

    def test_a_setting_is_changed_and_reset(self):
        def change(value):
            browser.click("[aria-label='Change dead-after']")
            browser.wait_for("dialog input:focus")
            browser.paste(value)
            browser.click("dialog[open] button", "Change setting")

        self.addCleanup(cluster.call, "DELETE", "/v1/settings/dead-after")
        browser.open("settings", "Settings")
        change("soon")
        browser.wait_for("dialog[open] h2", "The request failed")
        browser.click("dialog[open] button", "Close")
        browser.wait(lambda: not browser.texts("dialog"), "the dialog has closed")
        change("17m")
        wait_for_row("Settings", setting="dead-after", value="17m", source="Set for the cluster")
        browser.click("[aria-label='Reset dead-after']")
        browser.click("dialog[open] button", "Reset setting")
        wait_for_row("Settings", setting="dead-after", value="5m", source="Default")

    def test_the_lease_of_another_role_is_listed_and_revoked(self):
        sql("create role lena login")
        token = cluster.make_token("lena")
        lease = cluster.call("POST", "/v1/leases", {"ttl": "30m"}, token=token).json["id"]
        browser.open("leases", "Leases")
        wait_for_row("Leases", lease=lease, owner="lena", state="Active", time_to_live="30 min")
        browser.click(f"[aria-label='Revoke lease {lease}']")
        browser.click("dialog[open] button", "Revoke lease")
        browser.wait_for("h3", "no leases")
        self.assertEqual(cluster.call("GET", f"/v1/leases/{lease}", token=token).status, 404)

    def test_a_watch_on_another_node_is_listed_while_it_is_open(self):
        command = ["curl", "-sN", "--cacert", f"{cluster.path}/ca/nodes.pem", "-H", f"authorization: Bearer {cluster.token}",
                   cluster.url(2, "/v1/watch?table=people&key=1")]
        browser.open("watches", "Watches")
        with subprocess.Popen(command, stdout=subprocess.DEVNULL) as watch:
            try:
                wait_for_row("Watches", watching=".*people", kind="Watch", user="admin", node="n2", open="1")
            finally:
                watch.kill()
        browser.wait_for("h3", "no open watches")

    def test_the_schemas_of_all_databases_are_shown(self):
        browser.open("tables/filestore/public/people", "public.people")
        for text in ("bigint", "'nobody'", "PRIMARY KEY (id)", "CREATE INDEX by_name", "Healthy"):
            browser.wait_for("td", text)
        browser.open("tables", "Tables")
        browser.wait_for("option", "archive")
        browser.tab_to("select")
        browser.press("a")
        browser.click("td a", "answers")
        browser.wait_for("pre", "42")
        browser.click("button", "Query in the editor")
        browser.click("button.primary", "Run")
        browser.wait_for(".grid td", "42")

    def test_the_theme_follows_the_system_until_it_is_switched(self):
        def background():
            return browser.script("return getComputedStyle(document.body).backgroundColor")

        browser.set_system_theme("dark")
        dark = background()
        browser.set_system_theme("light")
        self.assertNotEqual(background(), dark)
        browser.click("[aria-label^='Switch between']")
        browser.driver.refresh()
        browser.wait(lambda: background() == dark, "the theme is dark")

    def test_a_statement_on_another_node_is_cancelled(self):
        with concurrent.futures.ThreadPoolExecutor() as pool:
            running = pool.submit(cluster.call, "POST", "/v1/sql", {"statement": "select pg_sleep(55)"}, {"fs-timeout-ms": "58000"}, node=2)
            browser.open("active", "Active queries")
            browser.tab_to("td button.button", "Cancel")
            browser.press(Keys.ENTER)
            browser.wait_for("dialog[open]", "pg_sleep")
            browser.tab_to("dialog button", "Cancel statement")
            browser.press(Keys.ENTER)
            self.assertEqual(running.result().json["sqlstate"], "57014")

    def test_a_rewrite_is_listed_and_cancelled(self):
        cluster.run_fscluster("sql", "-c", "create table rewritten (id int primary key)")
        job = json.loads(cluster.run_fscluster("rewrite", "rewritten", "--pause-before", "copy", "--json"))["id"]
        browser.open("jobs", "Jobs")
        browser.click(f"[aria-label='Cancel job filestore/{job}']")
        browser.wait_for("dialog[open]", "public.rewritten")
        browser.tab_to("dialog button", "Cancel job")
        browser.press(Keys.ENTER)
        wait_for_row("Rewrites", job=f"filestore/{job}", state="Cancelled", started=TIME)
        self.assertEqual(browser.texts(".card h2"), ["Rewrites", "Running shard jobs", "Finished shard jobs"])
        cluster.run_fscluster("sql", "-c", "drop table rewritten")

    def test_a_job_is_cancelled_only_after_confirmation(self):
        job = cluster.call("POST", "/v1/nodes/n3/drain").json["id"]
        browser.open("jobs", "Jobs")
        browser.click(f"[aria-label='Cancel job {job}']")
        browser.wait_for("dialog[open]")
        browser.press(Keys.ESCAPE)
        browser.wait(lambda: not browser.texts("dialog"), "the dialog has closed")
        self.assertEqual(cluster.call("GET", f"/v1/jobs/{job}").json["state"], "running")
        browser.press(Keys.ENTER)
        browser.click("dialog[open] button", "Cancel job")
        wait_for_row("Finished jobs", job=str(job), kind="Drain", finished=TIME, took=r"\d.*")

    def test_a_backup_is_listed_with_its_place_time_and_state_and_its_bookmark_is_dropped(self):
        place = f"{cluster.directory}/backups"
        cluster.call("POST", "/v1/bookmarks", {"name": "search", "table": "people"})
        self.addCleanup(cluster.call, "DELETE", "/v1/bookmarks/search")
        browser.open("backups", "Backups")
        cluster.run_fscluster("backup", "create", place, "--incremental")
        [first] = [one for one in cluster.call("GET", "/v1/bookmarks").json["bookmarks"] if one["name"].startswith("backup-")]
        wait_for_row("Destinations", destination=f".+:{re.escape(place)}Bookmark {first['name']}", state="Not verified", newest=f"{TIME}.* ago", last_good="–")
        self.assertEqual(len(rows("Destinations")), 1)
        cluster.run_fscluster("backup", "verify", place)
        wait_for_row("Destinations", state="Verified", last_good=f"{TIME}.* ago")
        browser.click(f"[aria-label='Drop {first['name']}']")
        browser.click("dialog[open] button", "Drop bookmark")
        browser.wait_for("h3", "No backups")
        self.assertEqual(cluster.call("GET", f"/v1/bookmarks/{first['name']}").status, 404)

    def test_a_slot_of_another_database_is_listed_and_dropped(self):
        sql("select lsn::text from pg_create_logical_replication_slot('search', 'pgoutput')", "archive")
        browser.open("slots", "Replication slots")
        browser.wait_for("td", "search")
        self.assertEqual(browser.texts("td")[:4], ["search", "Inactive", "archive", "pgoutput"])
        sql("create table unread as select md5(n::text) from generate_series(1, 1000) n", "archive")
        browser.wait_for("td:nth-child(5)", "KiB")
        browser.click("[aria-label='Drop the slot search']")
        browser.click("dialog[open] button", "Drop slot")
        browser.wait_for("h3", "no replication slots")
        self.assertEqual(sql("select count(*) from pg_replication_slots"), [[0]])

    def test_users_are_listed_with_their_roles_and_a_token_is_revoked(self):
        sql("create role auditors")
        sql("create role ursula login createdb connection limit 7 in role auditors")
        issued = cluster.call("POST", "/v1/tokens", {"user": "ursula"}).json
        browser.open("users", "Users")
        browser.wait_for(".notice", "signed with the CA key are not listed")
        browser.press("/", "ursula")
        browser.wait(lambda: browser.texts("[aria-label=Roles] td") == ["ursula", "createdb", "auditors", "7"], "only ursula is listed")
        browser.paste("auditors")
        browser.click("button", "Other roles")
        browser.wait(lambda: browser.texts("[aria-label=Roles] td:first-child") == ["auditors"], "her role is listed")
        browser.click(f"[aria-label='Revoke token {issued['serial']}']")
        browser.click("dialog[open] button", "Revoke token")
        cluster.wait(lambda: cluster.call("GET", "/v1/identity", token=issued["token"]).status == 401, "the token is revoked")


class Editor(SignedIn):
    def setUp(self):
        super().setUp()
        browser.open("sql", "SQL editor")

    def test_numbers_keep_all_their_digits(self):
        browser.run_sql("""select 9223372036854775807, 12345678901234567890.10, array[9007199254740993], '{"a": 9007199254740993}'::jsonb, null""")
        browser.wait_for(".grid td")
        self.assertEqual(browser.texts(".grid td"), [
            "9223372036854775807", "12345678901234567890.10", "[9007199254740993]", '{"a":9007199254740993}', "NULL"])

    def test_a_script_stops_at_its_first_error(self):
        browser.run_sql("""select ';' as "a;", $x$;$x$, e'\\';' /* ; /* ; */ ; */; -- ;\nselect 1 / 0; delete from people""")
        browser.wait_for("[role=alert]", "22012")
        self.assertEqual(browser.texts(".grid td"), [";", ";", "';"])
        self.assertEqual(sql("select count(*) from people"), [[2]])

    def test_a_long_result_is_cut_but_its_statement_commits(self):
        sql("create table many (n int primary key)")
        browser.run_sql("insert into many select generate_series(1, 1200) returning n, repeat('x', 500)")
        browser.wait_for(".row-count", "The first 1,000 of 1,200 rows")
        self.assertEqual(sql("select count(*) from many"), [[1200]])

    def test_an_error_late_in_a_result_is_not_hidden(self):
        browser.run_sql("select repeat('x', 200), 1 / (5000 - n) from generate_series(1, 5000) n")
        browser.wait_for(".result [role=alert]")
        self.assertEqual(browser.texts(".grid"), [])

    def test_cancelling_stops_the_statement(self):
        def count():
            return sql("select count(*) from pg_stat_activity where query like 'select pg_sleep%'")

        browser.run_sql("select pg_sleep(110)")
        cluster.wait(lambda: count() == [[1]], "the statement runs")
        browser.click("button", "Cancel")
        browser.wait_for(".result", "Cancelled")
        cluster.wait(lambda: count() == [[0]], "the statement has stopped")

    def test_a_plan_is_shown_as_a_tree(self):
        browser.run_sql("select a.name, count(*) from people a join people b on a.id = b.id + 1 group by 1", explain=True)
        browser.wait_for(".plan li li li .step", "on people")
        self.assertEqual(browser.texts(".plan > ul > li > .step strong"), ["HashAggregate"])
        browser.click("button", "Explain analyze")
        browser.wait_for(".plan > ul > li > .step .step-numbers", "1 row")

    def test_analyzing_a_write_needs_confirmation(self):
        browser.press("/", "delete from people")
        browser.click("button", "Explain analyze")
        browser.click("dialog[open] button", "Go back")
        browser.wait(lambda: not browser.texts("dialog"), "the dialog has closed")
        self.assertEqual((browser.texts(".result"), sql("select count(*) from people")), ([], [[2]]))


class Injection(SignedIn):
    def shows_as_text(self, selector, text=MARKUP):
        browser.wait_for(selector, text)
        self.assertEqual(browser.texts(".injected"), [])

    def test_the_search_path_of_a_database_does_not_apply_to_the_pages(self):
        sql("create database shadowed")
        self.addCleanup(sql, "drop database shadowed with (force)")
        for statement in ("create table t (k int)", "comment on table t is 'the real comment'",
                          "create function obj_description(oid, name) returns text language sql as $$ select 'another comment' $$",
                          "alter database shadowed set search_path = public, pg_catalog"):
            sql(statement, "shadowed")
        browser.open("tables/shadowed/public/t", "public.t")
        browser.wait_for("main", "the real comment")

    def test_names_and_values_are_shown_as_text(self):
        name, value = quoted(MARKUP, '"'), quoted(MARKUP, "'")
        sql(f"create database {name}")
        for statement in (f"create schema {name}", f"create table {name}.{name} ({name} text primary key)",
                          f"comment on table {name}.{name} is {value}", f"insert into {name}.{name} values ({value})",
                          f"select pg_sleep(1.1) from {name}.{name}"):
            sql(statement, MARKUP)
        sql(f"create role {name} login")
        table = {"name": MARKUP, "columns": [{"name": "k", "type": "text"}], "primary_key": ["k"]}
        self.assertEqual(cluster.call("POST", "/v1/tables", table).status, 201)
        for page, title, selector in (("shards", "Shards", ".tile strong"), ("tables", "Tables", "td a"), ("statements", "Statements", "td"),
                                      ("slow", "Slow statements", "td"), ("users", "Users", "td")):
            browser.open(page, title)
            self.shows_as_text(selector)
        browser.open("tables/" + "/".join([urllib.parse.quote(MARKUP, safe="")] * 3), MARKUP)
        self.shows_as_text("[aria-label=Columns] td")
        self.shows_as_text("[aria-label=Shards] td", "")
        browser.click("button", "Query in the editor")
        browser.click("button.primary", "Run")
        for selector in (".grid th", ".grid td", "option"):
            self.shows_as_text(selector)
        browser.click("button", "Explain")
        self.shows_as_text(".step", name)
        browser.run_sql(f"select {value}::int")
        self.shows_as_text("[role=alert]")

    def test_the_policy_blocks_markup_inline_scripts_and_other_origins(self):
        browser.script("""
            window.violations = [];
            addEventListener('securitypolicyviolation', (event) => violations.push(event.effectiveDirective));
            try { document.body.innerHTML = '<b class=injected>'; } catch {}
            document.head.append(document.createElement('script'));
            document.head.lastChild.append('window.injected = true');
            fetch('https://127.0.0.2:9/').catch(() => {});""")
        expected = {"require-trusted-types-for", "connect-src"}
        browser.wait(lambda: expected <= set(browser.script("return violations")), "the browser has reported the violations")
        self.assertEqual((browser.texts(".injected"), browser.script("return window.injected")), ([], None))
        # This also shows that the check after every test can see such violations.
        self.assertIn("Content Security Policy", "".join(browser.errors()))


class Failures(SignedIn):
    def test_a_killed_node_turns_unhealthy_and_recovers(self):
        self.addCleanup(restart, 3)
        browser.wait_for(".health", "Healthy")
        cluster.kill(3)
        browser.wait_for(".health", "Degraded")
        browser.wait_for(".problems", "n3")
        browser.wait_for("tbody tr:nth-child(3)", "Down")
        browser.open("shards", "Shards")
        browser.wait_for("td", "Under-replicated")
        restart(3)
        browser.wait_for(".health", "Healthy")

    def test_the_console_does_not_claim_health_after_losing_its_own_node(self):
        self.addCleanup(restart, 1)
        browser.wait_for(".health", "Healthy")
        cluster.kill(1)
        browser.wait_for(".banner", "No connection")
        browser.wait_for(".notice", "out of date")
        restart(1)
        browser.wait_for(".banner", "Healthy")
