"""Sends pgAdmin the requests of its object browser and its query tool. servers.py runs it with pgAdmin's interpreter.

It opens every node below the server, and fetches each tab of each object. libpq's variables name the database.
"""

import builtins
import json
import os
import sys
import sysconfig
import time

builtins.SERVER_MODE = False
sys.path.insert(0, sysconfig.get_path("purelib") + "/pgadmin4")

from pgAdmin4 import app  # noqa: E402

TABS = "obj", "sql", "stats", "dependency", "dependent"
# These have the objects of the installation, which are too many. Other databases are not connected.
CLOSED = "catalog",
# Only the functions of extensions are more.
CHILDREN_MAX = 25

app.config["WTF_CSRF_ENABLED"] = False
client = app.test_client()
failures, visited, requests = [], set(), 0


def call(method, path, body=None):
    global requests
    requests += 1
    response = client.open(path, method=method, json=body)
    assert response.status_code == 200, f"{method} {path}: {response.status_code} {response.get_data(as_text=True)[:400]!r}"
    return response.get_json()


def attempt(path):
    """Records a failure, and then returns nothing."""
    try:
        return call("GET", path)
    except AssertionError as error:
        # pgAdmin has no such tab for this kind of object.
        if "Unimplemented method" not in str(error):
            failures.append(str(error))


def browse(node, ids):
    """`ids` are those of the objects above the node."""
    kind = node["_type"]
    if kind.startswith("coll-"):
        if kind.removeprefix("coll-") in CLOSED:
            return
        found = attempt(f"/browser/{kind.removeprefix('coll-')}/nodes/{'/'.join(ids)}/")
    else:
        if kind == "database" and node["label"] != os.environ["PGDATABASE"] or kind == "role" and node["label"].startswith(("pg_", "fs_")):
            return
        visited.add((kind, node["label"]))
        ids = ids + [str(node["_id"])]
        for tab in TABS:
            path = f"/browser/{kind}/{tab}/{'/'.join(ids)}"
            if app.url_map.bind("").test(path, "GET") and (kind != "server" or tab in ("obj", "stats")):
                attempt(path)
        found = attempt(f"/browser/{kind}/children/{'/'.join(ids)}") if node["inode"] else None
        # The parts of a partition are addressed like those of a table.
        if kind == "partition":
            del ids[-2]
    for child in found["data"][:CHILDREN_MAX] if found else []:
        browse(child, ids)


def wait_for_result(transaction):
    while (result := call("GET", f"/sqleditor/poll/{transaction}")["data"])["status"] == "Busy":
        time.sleep(0.05)
    assert result["status"] == "Success", result
    return result


def query(transaction, text):
    call("POST", f"/sqleditor/query_tool/start/{transaction}", {"sql": text, "explain_plan": None})
    return wait_for_result(transaction)


client.get("/", follow_redirects=True)
parameters = [{"name": name, "keyword": name, "value": os.environ["PG" + name.upper()]}
              for name in ("sslmode", "sslrootcert") if "PG" + name.upper() in os.environ]
server = call("POST", "/browser/server/obj/1/", {
    "name": "test", "host": os.environ["PGHOST"], "port": int(os.environ["PGPORT"]), "db": os.environ["PGDATABASE"],
    "username": os.environ["PGUSER"], "password": os.environ.get("PGPASSWORD", "unused"), "connect_now": True, "role": None,
    "connection_params": parameters})["node"]
assert server["connected"], server
browse(server, ["1"])
expected = {("table", "pet"), ("column", "weight"), ("index", "pet_weight"), ("trigger", "weighed"), ("view", "owners"), ("domain", "years"),
            ("type", "mood"), ("sequence", "owner_id_seq"), ("extension", "citext"), ("publication", "adoptions"), ("role", "keeper"),
            ("foreign_key", "pet_owner_fkey"), ("partition", "visit_2020"), ("mview", "weights"), ("trigger_function", "record_event()")}
assert expected <= visited, (expected - visited, failures)

server_id = server["_id"]
database_id = next(node["_id"] for node in call("GET", f"/browser/database/nodes/1/{server_id}/")["data"]
                   if node["label"] == os.environ["PGDATABASE"])
for panel in "activity", "locks", "prepared", "config":
    attempt(f"/dashboard/{panel}/{server_id}")
attempt(f"/dashboard/dashboard_stats/{server_id}?chart_names=session_stats,tps_stats,ti_stats,to_stats,bio_stats")
print(f"{requests} requests for {len(visited)} objects", *failures, sep="\n", flush=True)

call("POST", f"/sqleditor/initialize/sqleditor/1/1/{server_id}/{database_id}", {"dbname": os.environ["PGDATABASE"]})
query(1, "update owner set name = 'Cy' where id = 2")
result = query(1, "select id, name from owner order by id")
assert result["result"] == [[1, "Ann"], [2, "Cy"]], result
assert list(result["primary_keys"]) == ["id"] and [column["name"] for column in result["colinfo"]] == ["id", "name"], result
plan = query(1, "explain (format json, analyze) select * from pet")["result"][0][0]
assert "Plan" in json.loads(plan)[0], plan
assert "weight" in call("POST", "/sqleditor/autocomplete/1", ["select p. from pet p", "select p."])["data"]["result"]

os._exit(1 if failures else 0)
