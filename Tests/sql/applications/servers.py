"""The applications of Tests/sql/applications/server-applications. Each gets only its connection settings."""

import base64
import contextlib
import json
import re
import urllib.parse
from pathlib import Path

import psycopg

import reference

SQLALCHEMY = "sqlalchemy==2.1.10 psycopg2-binary==2.9.13"
PSYCOPG = "psycopg[binary]==3.3.11"
TOOLS = Path(__file__).with_name("tools")
# The nodes' extension-directory, within the directory of the installations.
EXTENSIONS = "pgtap/usr/share/postgresql/15/extension"
APPLICATIONS = {}


def application(packages, database=""):
    """Registers a generator that migrates, yields, and then does a job and checks its result.

    `packages` are from PyPI, unless they begin with `conda:`, `debian:`, or `unpacked:` for Debian's packages that are
    only unpacked. After `unstable:`, the first is unpacked from Debian unstable, and the others are from PyPI.
    `database` has clauses for CREATE DATABASE.
    """
    def register(steps):
        APPLICATIONS[steps.__name__] = (packages, database, steps)
    return register


@application(f"optuna==5.1.0 {SQLALCHEMY}")
def optuna(run):
    run.sh('optuna create-study --storage "$URL2" --study-name s')
    yield
    run.python("""
        import optuna, os
        study = optuna.load_study(study_name="s", storage=os.environ["URL2"])
        study.optimize(lambda trial: (trial.suggest_float("x", -5, 5) - 2) ** 2, n_trials=12, n_jobs=2)
        again = optuna.load_study(study_name="s", storage=os.environ["URL2"])
        assert len(again.trials) == 12 and again.best_value == min(trial.value for trial in again.trials)
        optuna.delete_study(study_name="s", storage=os.environ["URL2"])""")


@application(f"jupyterhub==6.1.1 {SQLALCHEMY}")
def jupyterhub(run):
    run.write("jupyterhub_config.py", f"""
        from jupyterhub.proxy import Proxy
        class NoProxy(Proxy):  # The usual proxy needs Node.js, and has no part in the database.
            should_start = False
            async def add_route(self, *arguments): pass
            async def delete_route(self, *arguments): pass
            async def get_all_routes(self): return {{}}
        c.JupyterHub.update(dict(db_url={run.psycopg2_url!r}, proxy_class=NoProxy, hub_port={run.http_port}, authenticator_class="dummy",
            services=[dict(name="s", api_token="0123456789")],
            load_roles=[dict(name="boss", services=["s"], scopes=["admin:users", "admin:groups", "tokens"])]))""")
    with run.server("jupyterhub", "/hub/api/"):
        yield
        api = lambda path, *rest: run.http("/hub/api" + path, *rest, authorization="token 0123456789")
        api("/users", {"usernames": ["ann", "bob"]})
        api("/groups/team", {"users": ["ann", "bob"]})
        api("/users/ann/tokens", {})
        api("/users/bob", None, "DELETE")
        assert [(user["name"], user["groups"]) for user in api("/users")] == [("ann", ["team"])]
    with run.server("jupyterhub", "/hub/api/"):
        assert len(api("/users?state=inactive")) == 1


@application(f"mlflow-skinny==3.19.0 alembic==1.20.1 flask==3.1.3 pandas==3.1.2 {SQLALCHEMY}")
def mlflow(run):
    run.env["MLFLOW_DISABLE_TELEMETRY"] = "true"
    run.python("import mlflow, os; mlflow.MlflowClient(os.environ['URL2']).search_experiments()")
    yield
    run.python("""
        import mlflow, os
        mlflow.set_tracking_uri(os.environ["URL2"])
        mlflow.set_experiment("e")
        for rate in 1, 2, 3:
            with mlflow.start_run():
                mlflow.log_param("rate", rate)
                for step in range(3): mlflow.log_metric("loss", rate / (step + 1), step)
        found = mlflow.search_runs(filter_string="metrics.loss > 0.5", order_by=["metrics.loss DESC"], output_format="list")
        assert [one.data.params["rate"] for one in found] == ["3", "2"]
        client = mlflow.MlflowClient()
        client.create_registered_model("m")
        client.create_model_version("m", "s3://bucket/m")
        assert len(client.search_model_versions("name = 'm'")) == 1""")


@application(f"dagster==1.13.27 dagster-postgres==0.29.27 {SQLALCHEMY}")
def dagster(run):
    run.env["DAGSTER_HOME"] = str(run.folder)
    run.write("dagster.yaml", "{storage: {postgres: {postgres_url: {env: URL2}}}, telemetry: {enabled: false}}")
    run.sh("dagster instance migrate")
    yield
    run.python("""
        import dagster
        @dagster.asset
        def one(): return 1
        @dagster.asset
        def two(one): return one + 1
        instance = dagster.DagsterInstance.get()
        assert dagster.materialize([one, two], instance=instance).success
        assert instance.get_runs()[0].is_success and len(instance.all_asset_keys()) == 2""")


@application(f"wagtail==8.1.1 django==5.2.20 {PSYCOPG}")
def wagtail(run):
    run.sh("wagtail start cms .")
    run.write("cms/settings/local.py", f"DATABASES = {{'default': {{'ENGINE': 'django.db.backends.postgresql', 'NAME': '{run.database}'}}}}")
    run.sh("python manage.py migrate")
    yield
    run.write("job.py", """
        from django.contrib.auth.models import User
        from django.test import Client
        from home.models import HomePage
        from wagtail.models import Page
        HomePage.objects.get().add_child(instance=HomePage(title="Green apples")).save_revision().publish()
        assert [page.title for page in Page.objects.live().search("apples")] == ["Green apples"]
        assert len(Page.objects.autocomplete("app")) == 1
        client = Client()
        client.force_login(User.objects.create_superuser("ann"))
        for path in "/green-apples/", "/admin/", "/admin/pages/3/", "/admin/reports/site-history/":
            assert client.get(path).status_code == 200, path""")
    run.sh("python manage.py shell -c 'import job'")


@application(f"procrastinate==3.10.0 {PSYCOPG}")
def procrastinate(run):
    run.write("tasks.py", """
        import os, pathlib, procrastinate
        app = procrastinate.App(connector=procrastinate.PsycopgConnector(conninfo=os.environ["URL"]))
        @app.task(name="touch")
        def touch(name): pathlib.Path(name).touch()""")
    run.sh("procrastinate --app tasks.app schema --apply")
    yield
    run.sh("""procrastinate --app tasks.app defer touch '{"name": "done"}'; procrastinate --app tasks.app worker --one-shot; test -e done""")


@application(f"dbos==3.9.0 sqlalchemy==2.1.10 {PSYCOPG}")
def dbos(run):
    run.sh('dbos migrate --sys-db-url "$URL"')
    yield
    run.python("""
        import os
        from dbos import DBOS
        DBOS(config={"name": "job", "system_database_url": os.environ["URL"]})
        @DBOS.step()
        def double(number): return 2 * number
        @DBOS.workflow()
        def flow(): return double(DBOS.recv(timeout_seconds=60))
        DBOS.launch()
        handle = DBOS.register_queue("q").enqueue(flow)
        DBOS.send(handle.workflow_id, 21)
        assert handle.get_result() == 42 and len(DBOS.list_workflows(status="SUCCESS")) >= 1
        DBOS.destroy()""")


@application(f"langgraph==1.3.6 langgraph-checkpoint-postgres==3.3.0 {PSYCOPG}")
def langgraph(run):
    opened = """
        import operator, os, typing
        from langgraph.checkpoint.postgres import PostgresSaver
        from langgraph.graph import StateGraph
        from langgraph.store.postgres import PostgresStore
        with PostgresSaver.from_conn_string(os.environ["URL"]) as saver, PostgresStore.from_conn_string(os.environ["URL"]) as store:"""
    run.python(opened + " saver.setup(); store.setup()")
    yield
    run.python(opened + """
            State = typing.TypedDict("State", {"seen": typing.Annotated[list, operator.add]})
            graph = StateGraph(State).add_node("n", lambda state: {"seen": ["n"]}).set_entry_point("n").compile(saver)
            thread = {"configurable": {"thread_id": "1"}}
            graph.invoke({"seen": ["a"]}, thread)
            assert graph.invoke({"seen": ["b"]}, thread) == {"seen": ["a", "n", "b", "n"]}
            assert len(list(graph.get_state_history(thread))) == 6
            store.put(("users", "ann"), "k", {"likes": "tea"})
            assert store.search(("users",), filter={"likes": "tea"})[0].key == "k" and store.list_namespaces() == [("users", "ann")]""")


@application("matrix-synapse==1.163.2 psycopg2-binary==2.9.13", database="encoding 'UTF8' locale 'C' template template0")
def synapse(run):
    run.sh("synapse_homeserver --server-name example.test -c base.yaml --generate-config --report-stats=no")
    run.write("own.yaml", json.dumps({
        "database": {"name": "psycopg2", "args": {"dbname": run.database}}, "trusted_key_servers": [], "log_config": None,
        "enable_registration": True, "enable_registration_without_verification": True, "bcrypt_rounds": 4,
        "listeners": [{"port": run.http_port, "bind_addresses": ["127.0.0.1"], "type": "http", "resources": [{"names": ["client"]}]}]}))
    with run.server("synapse_homeserver -c base.yaml -c own.yaml", "/health"):
        yield
        token = run.http("/_matrix/client/v3/register", {"username": "ann", "password": "p", "auth": {"type": "m.login.dummy"}})
        api = lambda path, *rest: run.http("/_matrix/client/v3" + path, *rest, authorization="Bearer " + token["access_token"])
        room = api("/createRoom", {"name": "r"})["room_id"]
        api(f"/rooms/{room}/send/m.room.message/1", {"msgtype": "m.text", "body": "green apples"}, "PUT")
        assert "green apples" in json.dumps(api("/sync"))
        assert api("/search", {"search_categories": {"room_events": {"search_term": "apple"}}})["search_categories"]["room_events"]["count"] == 1


@application("conda:gitea=1.25.5")
def gitea(run):
    run.env.update(GITEA_WORK_DIR=str(run.folder), GITEA_I_AM_BEING_UNSAFE_RUNNING_AS_ROOT="true")
    run.write("custom/conf/app.ini", f"""
        [database]
        DB_TYPE = postgres
        HOST = {run.host}:{run.port}
        NAME = {run.database}
        USER = {run.user}
        PASSWD = `{run.password}`
        SSL_MODE = {run.env.get("PGSSLMODE", "disable")}
        DB_RETRIES = 1
        [server]
        HTTP_ADDR = 127.0.0.1
        HTTP_PORT = {run.http_port}
        DISABLE_SSH = true
        [indexer]
        ISSUE_INDEXER_TYPE = db
        [security]
        INSTALL_LOCK = true""")
    gitea = "gitea -c $PWD/custom/conf/app.ini"
    run.sh(f"{gitea} migrate")
    yield
    run.sh(f"{gitea} admin user create --admin --username ann --password long-enough --email ann@example.test --must-change-password=false")
    with run.server(f"{gitea} web", "/api/healthz"):
        api = lambda path, *rest: run.http("/api/v1" + path, *rest, authorization="Basic " + base64.b64encode(b"ann:long-enough").decode())
        api("/user/repos", {"name": "r", "auto_init": True})
        api("/repos/ann/r/issues", {"title": "green apples"})
        api("/repos/ann/r/issues/1/comments", {"body": "ripe"})
        assert [issue["comments"] for issue in api("/repos/issues/search?q=apples")] == [1]
        assert api("/users/ann/heatmap") and "green apples" in run.http("/ann/r/issues")
    assert not re.search(r"\[[EF]\].*pq:", run.log.read_text()), "the log has database errors"


@application("debian:redmine redmine-pgsql")
def redmine(run):
    # Debian keeps an instance's files in /etc and /var. A copy of the program keeps them in the folder.
    run.sh("cp -a /usr/share/redmine/. code; rm code/instances code/Gemfile.lock code/config/database.yml")
    settings = {"production": {"adapter": "postgresql", "database": run.database}}
    run.write("code/instances/default/config/database.yml", json.dumps(settings))
    run.write("code/instances/default/config/secret_key.txt", "0123456789abcdef" * 8)
    run.write("code/Gemfile.local", 'gem "pg", "~> 1.2", platforms: [:mri, :mingw, :x64_mingw]')
    run.env.update(RAILS_ENV="production", REDMINE_LANG="en")
    run.sh("cd code; bin/rake db:migrate")
    yield
    run.write("job.rb", """
        Redmine::DefaultData::Loader.load("en")
        admin = User.current = User.find_by!(login: "admin")
        project = Project.create!(name: "Orchard", identifier: "orchard")
        issue = Issue.create!(project: project, tracker: project.trackers.first, author: admin, subject: "Green apples")
        Issue.create!(project: project, tracker: issue.tracker, author: admin, subject: "Pick", parent_issue_id: issue.id)
        issue.reload.init_journal(admin, "ripe")
        issue.save!
        raise "the subtask is missing" unless issue.reload.descendants.map(&:subject) == ["Pick"]
        raise "the list is wrong" unless IssueQuery.new(name: "all", project: project).issues.size == 2
        raise "the search is wrong" unless Redmine::Search::Fetcher.new("ripe", admin, ["issues"], nil).results(0, 9) == [issue]""")
    run.sh("cd code; bin/rails runner ../job.rb")


@application("debian:mediawiki php-cli php-pgsql")
def mediawiki(run):
    code = "/usr/share/mediawiki"
    run.env.update(MW_CONFIG_FILE=str(run.folder / "LocalSettings.php"), PGPASSWORD=run.password)
    run.sh(f"php {code}/maintenance/install.php --confpath . --dbtype postgres --dbserver $PGHOST --dbport $PGPORT "
           f"--dbname $PGDATABASE --dbuser $PGUSER --dbpass $PGPASSWORD --server http://127.0.0.1:{run.http_port} --scriptpath '' "
           "--pass long-enough-password Orchard Ann")
    yield
    for text in "Yellow pears", "Green apples are ripening":
        run.sh(f"echo {text} | php {code}/maintenance/edit.php --user Ann Fruit")
    with run.server(f"php -S 127.0.0.1:{run.http_port} -t {code}", "/api.php?action=query&format=json"):
        def query(**parameters):
            return run.http("/api.php?action=query&format=json&formatversion=2&" + urllib.parse.urlencode(parameters))["query"]

        assert len(query(prop="revisions", titles="Fruit", rvlimit=9)["pages"][0]["revisions"]) == 2
        assert [page["title"] for page in query(list="search", srwhat="text", srsearch="apple")["search"]] == ["Fruit"]
        assert query(list="search", srwhat="text", srsearch="pear")["search"] == []
        assert "Green apples are ripening" in run.http("/index.php?title=Fruit")


@application("debian:postgresql")
def postgres_fdw(run):
    """A PostgreSQL server is the client. It changes rows by their ctid wherever it cannot send the whole statement."""
    run.query("""create table stock (item int primary key, amount int); create table log (note text, n int);
        create table sales (item int, amount int)""")
    with contextlib.ExitStack() as stack:
        local = stack.enter_context(psycopg.connect(reference.start(stack.callback), autocommit=True))
        # The server may be unable to read the home directory, in which libpq looks for certificates.
        local.execute(f"""create extension postgres_fdw;
            create server remote foreign data wrapper postgres_fdw
              options (host '{run.host}', port '{run.port}', dbname '{run.database}', sslcert 'none', sslrootcert 'none');
            create user mapping for admin server remote options (user '{run.user}', password '{run.password}');
            import foreign schema public from server remote into public;
            create table wanted as select g as item from generate_series(2, 300, 2) g""")
        yield
        local.execute("""insert into stock select g, 10 from generate_series(1, 300) g; insert into log select 'a', g % 2 from generate_series(1, 10) g;
            insert into sales select g % 3, g from generate_series(1, 9) g""")
        for statement, count in [("update stock set amount = amount + 1 where item in (table wanted)", 150),
                                 ("delete from stock using wanted where stock.item = wanted.item + 1", 149),
                                 ("update stock set item = -item where random() < 2 and item = 1 returning item", 1),
                                 ("delete from log where n = 1 and random() < 2", 5),
                                 ("update sales set item = 1 where item = 2 and random() < 2", 3),
                                 ("delete from sales where amount > 6 and random() < 2", 3)]:
            assert local.execute(statement).rowcount == count, statement
        local.execute("alter server remote options (add use_remote_estimate 'true'); analyze stock")
        assert local.execute("update stock set amount = sales.amount from sales where sales.amount = stock.item and random() < 2").rowcount == 3
    assert run.query("select count(*), min(item), sum(amount) from stock") == "151|-1|1639"
    assert run.query("select (select count(*) from log), count(*) filter (where item = 1), count(*) from sales") == "5|4|6"


@application("""unstable:odoo-19 asn1crypto==1.5.1 babel==2.19.0 cbor2==6.4.0 chardet==7.8.0 cryptography==51.0.1 docutils==0.23.2 geoip2==5.4.0
    jinja2==3.1.6 libsass==0.23.0 lxml==6.2.1 lxml-html-clean==0.4.9 num2words==0.5.14 openpyxl==3.1.5 passlib==1.10.0 pillow==13.0.0 polib==1.2.0
    psutil==7.2.2 psycopg2-binary==2.9.13 pyopenssl==26.5.1 pypdf==7.4.2 python-dateutil==4.0.0 python-stdnum==2.2 pytz==2026.6 qrcode==8.3.1
    reportlab==5.2.0 requests==2.34.2 rjsmin==1.3.0 vobject==0.9.15 werkzeug==3.0.6 xlrd==2.0.2 xlsxwriter==3.3.8 xlwt==1.3.0 zeep==5.0.0""")
def odoo(run):
    run.env["PYTHONPATH"] = f"{run.installation}/usr/lib/python3/dist-packages"
    options = "-d $PGDATABASE --data-dir data --no-http"
    run.sh(f"python -m odoo {options} --init base --skip-auto-install --stop-after-init", seconds=1800)
    yield
    # The kinds of actions are the children of one table.
    run.write("job.py", """
        partner = env["res.partner"].create({"name": "Orchard", "child_ids": [(0, 0, {"name": "Ann"})]})
        assert env["res.partner"].search([("id", "child_of", partner.id)], order="name").mapped("name") == ["Ann", "Orchard"]
        action = env["ir.actions.act_url"].create({"name": "Pears", "url": "/fruit"})
        env["ir.actions.actions"].search([("name", "=", "Pears")]).name = "Apples"
        env.cr.commit()""")
    run.sh(f"python -m odoo shell {options} <job.py")
    assert run.query("select name ->> 'en_US' from ir_act_url where url = '/fruit'") == "Apples"
    assert not re.search(r"^\S+ \S+ \d+ (ERROR|CRITICAL) ", run.log.read_text(), re.M), "the log has errors"


@application("dbt-core==1.10.23 dbt-postgres==1.9.1")
def dbt(run):
    target = {"type": "postgres", "host": run.host, "port": int(run.port), "user": run.user, "password": run.password,
              "dbname": run.database, "schema": "public"}
    run.write("profiles.yml", json.dumps({"shop": {"target": "test", "outputs": {"test": target}}}))
    run.write("dbt_project.yml", "{name: shop, profile: shop, flags: {send_anonymous_usage_stats: false}}")
    run.write("models/latest.sql", """
        {{ config(materialized='incremental', unique_key='id') }}
        select * from orders {% if is_incremental() %} where version > (select max(version) from {{ this }}) {% endif %}""")
    run.write("models/total.sql", "select sum(amount) as amount from {{ ref('latest') }}")
    run.query("create table orders (id integer, amount integer, version integer); insert into orders values (1, 10, 1), (2, 20, 1)")
    run.sh("dbt run")
    yield
    # Only an incremental run keeps the first order.
    run.query("delete from orders; insert into orders values (2, 25, 2), (3, 30, 2)")
    run.sh("dbt run")
    assert run.query("select id, amount from latest order by id").split() == ["1|10", "2|25", "3|30"]
    assert run.query("select amount from total") == "65"


def load_objects(run):
    """Creates one object of each kind."""
    run.query("do $$ begin create role keeper; exception when duplicate_object then null; end $$")
    run.sh(f"psql -Xq --set=ON_ERROR_STOP=1 -f {TOOLS}/objects.sql")
    run.query("""
        create table visit (day date primary key, pet integer) partition by range (day);
        create table visit_2020 partition of visit for values from ('2020-01-01') to ('2021-01-01');
        create materialized view weights as select owner, sum(weight) from pet group by owner;
        alter table history enable row level security; create policy recent on history using (event <> '')""")


@application("pgadmin4==9.18")
def pgadmin(run):
    load_objects(run)
    yield
    settings = {"DATA_DIR": str(run.folder / "data"), "SERVER_MODE": False, "MASTER_PASSWORD_REQUIRED": False,
                "USE_OS_SECRET_STORAGE": False, "UPGRADE_CHECK_ENABLED": False}
    run.write("config_local.py", "".join(f"{name} = {value!r}\n" for name, value in settings.items()))
    run.sh(f"python {TOOLS}/pgadmin_session.py")


@application("unpacked:postgresql-15-pgtap")
def pgtap(run):
    load_objects(run)
    run.query("create schema tap; create extension pgtap schema tap")
    yield
    script = (TOOLS / "pgtap.sql").read_text()
    run.sh(f"psql -XAtq --set=ON_ERROR_STOP=1 -f {TOOLS}/pgtap.sql > results")
    results = re.findall(r"(?m)^ *(ok|not ok) \d+(?: - (.*))?$", (run.folder / "results").read_text())
    assert len(results) >= script.count("\nselect ") - 3, results
    assert [name for outcome, name in results if outcome != "ok"] == ["must fail"] * 2, results
    run.sh("pg_dump --schema-only > dump; grep -q 'CREATE EXTENSION IF NOT EXISTS pgtap' dump")
    assert not re.search(r"(FUNCTION|VIEW|TABLE|TYPE) tap\.", (run.folder / "dump").read_text()), "the dump has members"
    run.query("drop extension pgtap; drop schema tap")


@application("unpacked:prometheus-postgres-exporter")
def postgres_exporter(run):
    run.query("create table item (id integer primary key); insert into item values (1), (2)")
    run.env["DATA_SOURCE_NAME"] = run.url + "?sslmode=" + run.env.get("PGSSLMODE", "disable")
    program = f"{run.installation}/usr/bin/prometheus-postgres-exporter"
    with run.server(f"{program} --web.listen-address=127.0.0.1:{run.http_port}", "/"):
        yield
        text = run.http("/metrics")
    values = dict(line.rsplit(" ", 1) for line in text.splitlines() if not line.startswith("#"))
    assert (values["pg_up"], values["pg_exporter_last_scrape_error"]) == ("1", "0"), values
    assert all(value == "1" for name, value in values.items() if name.startswith("pg_scrape_collector_success")), values
    assert not re.search("level=(error|warn)", run.log.read_text()), "the exporter has logged an error"
    for family in "stat_bgwriter", "stat_archiver", "stat_database_conflicts", "locks_count", "stat_activity_count", "database_size_bytes":
        assert any(name.startswith("pg_" + family) for name in values), family
    commits = [float(value) for name, value in values.items() if name.startswith("pg_stat_database_xact_commit") and run.database in name]
    assert commits[0] > 0, commits
