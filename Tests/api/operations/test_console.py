"""The web console in headless Chromium, against three real nodes.

Every test also fails on a script error, a violation of the Content-Security-Policy, or a request to another origin.
"""

import concurrent.futures
import json
import os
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
    ("h", "Shards", ".tile", "people"),
    ("j", "Jobs", "td", "Split"),
    ("r", "Replication", "h3", "no standby"),
    ("b", "Backups", "h3", "No backups"),
    ("e", "Events", "td .badge", "Info"),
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

cluster = browser = None


def setUpModule():
    global cluster, browser
    cluster = Cluster("console")
    unittest.addModuleCleanup(cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
    cluster.token = cluster.make_token("admin")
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
        (first,) = browser.texts(":focus span + span")
        browser.press(Keys.ARROW_RIGHT)
        (second,) = browser.texts(".tile:focus span + span")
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
        sql("select count(*) from apart, people")
        browser.open("shards", "Shards")
        browser.wait_for("td:nth-child(2)", "elsewhere")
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
            values = [text.removeprefix(series) for text in browser.texts(".legend li") if text.startswith(series)]
            return len(values) == 2 and values[0] not in ("0/s", "–") and values[1].endswith((" µs", " ms", " s"))

        browser.wait(lambda: shows("Writes", lambda: cluster.call("PUT", "/v1/tables/hashed/rows/a", {}, node=2)), "writes appear")
        browser.wait(lambda: shows("SQL statements", lambda: sql("select 1")), "statements appear")
        browser.tab_to(".plot")
        browser.press(Keys.ARROW_LEFT)
        browser.wait_for(".chart-time", "UTC")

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
        browser.wait_for("table[aria-label='Rewrites']", "Cancelled")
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
        browser.wait_for("[aria-label='Finished jobs'] td", "Drain")

    def test_a_backup_is_listed_with_its_progress_and_its_bookmark_is_dropped(self):
        def back_up():
            command = [FSCLUSTER, "backup", "create", f"{cluster.directory}/backups", "--incremental", "--directory", cluster.path]
            subprocess.run(command, check=True, capture_output=True)
            [bookmark] = [one for one in cluster.call("GET", "/v1/bookmarks").json["bookmarks"] if one["name"].startswith("backup-")]
            browser.wait_for("[aria-label=Destinations] td", bookmark["cursor"])
            return bookmark

        cluster.call("POST", "/v1/bookmarks", {"name": "search", "table": "people"})
        self.addCleanup(cluster.call, "DELETE", "/v1/bookmarks/search")
        browser.open("backups", "Backups")
        first = back_up()
        sql("update people set name = name")
        self.assertNotEqual(back_up()["cursor"], first["cursor"])
        self.assertEqual(browser.texts("[aria-label=Destinations] td:first-child"), [first["name"]])
        subprocess.run([FSCLUSTER, "backup", "verify", f"{cluster.directory}/backups", "--directory", cluster.path], check=True, capture_output=True)
        browser.wait_for("[aria-label=Destinations] td:nth-child(3)", "s")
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
        for page, title, selector in (("shards", "Shards", ".tile"), ("tables", "Tables", "td a"), ("statements", "Statements", "td"),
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
