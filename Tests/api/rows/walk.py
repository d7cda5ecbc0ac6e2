"""walk.py URL TOKEN: calls each OpenAPI operation with its examples, in an order in which all succeed.

test_openapi.py runs this with the interpreter that has schemathesis, which validates the responses.
"""

import sys
import time

import requests
import schemathesis
from schemathesis.specs.openapi import checks

ORDER = """createTable listTables getTable putRow updateRow getRow scan lookup batch executeSQL deleteRow
putRowByPath updateRowByPath getRowByPath incrementRow incrementRowByPath deleteRowByPath insertRow deleteRange
beginTransaction listTransactions setSavepoint rollbackToSavepoint
releaseSavepoint getTransaction commitTransaction beginTransaction rollbackTransaction pinSnapshot listSnapshots renewSnapshot
releaseSnapshot createBookmark listBookmarks getBookmark readChanges watchKeys acknowledgeBookmark dropBookmark
createSubscription listSubscriptions getSubscription acknowledgeChanges dropSubscription
grantLease listLeases getLease renewLease revokeLease
transferLeadership listShards splitShard mergeShard moveShard changeTable dropTable detachTable drainNode listJobs getJob cancelJob listEvents
getCluster getNodeMetrics listNodeWatches getTraffic recordNode changeMembers listNodes cancelChange forgetNode revoke enrol getJoin certify enter listJobsWhileJoining
getReplication getIdentity attachStandby followPrimary pauseReplication resumeReplication switchOver promote reclaim unlink
enableFailover disableFailover bypassWitness setSequenceMargin
getUpgrade finalizeUpgrade getCaller issueToken listTokens deleteToken changeDatabase readAuditLog
planRecovery recover getCertificates updateCertificates getDiagnostics listWarnings confirmClock profileNode
listSettings setSetting resetSetting getEncryption rotateKeys injectFaults describeAPI alive ready leads metrics""".split()
# In order: needs the setting `faults`, needs quorum loss, needs a fourth member.
EXPECTED_FAILURES = {"injectFaults": 403, "recover": 409, "moveShard": 404}
# These need a join token and are covered by test_join.py.
EXPECTED_FAILURES |= dict.fromkeys(("enrol", "getJoin", "certify", "enter", "listJobsWhileJoining"), 403)
# This needs the node CA's key and is covered by test_certificates.py.
EXPECTED_FAILURES["updateCertificates"] = 403
# This needs encryption at rest and is covered by test_keys.py.
EXPECTED_FAILURES["rotateKeys"] = 409
# These need a second cluster and are covered by test_standby.py.
EXPECTED_FAILURES |= {"attachStandby": 403, "followPrimary": 400}
EXPECTED_FAILURES |= dict.fromkeys(("pauseReplication", "resumeReplication", "switchOver", "promote", "reclaim"), 409)
# These are covered by test_failover.py.
EXPECTED_FAILURES |= {"enableFailover": 400} | dict.fromkeys(("disableFailover", "bypassWitness", "setSequenceMargin"), 409)
# This succeeds on only one node and is covered by test_status.py.
EXPECTED_FAILURES["leads"] = 503
CHECKS = [checks.status_code_conformance, checks.content_type_conformance, checks.response_headers_conformance,
          checks.response_schema_conformance]

url, headers = sys.argv[1], {"Authorization": f"Bearer {sys.argv[2]}"}
description = requests.get(f"{url}/v1/openapi.json", headers=headers).json()
schema = schemathesis.openapi.from_dict(description)
schema.validate()
operations = {
    one["operationId"]: (path, method, one)
    for path, methods in description["paths"].items() for method, one in methods.items() if method not in ("parameters", "description")}
assert sorted(operations) == sorted(set(ORDER)), "each operation has its place in the order"
segments = {"database": "filestore", "table": "packages", "key": "bash", "shard": 1, "savepoint": "first", "bookmark": "search", "subscription": "search"}
segments["setting"] = "dead-after"
QUERIES = dict.fromkeys(("putRow", "updateRow", "getRow", "incrementRow", "deleteRow"), {"key": '"bash"'}) | {"dropTable": {"confirm": "packages"}}
QUERIES["deleteRange"] = {"all": "true"}
QUERIES["profileNode"] = {"seconds": 1}
QUERIES["readChanges"] = {"bookmark": "search", "follow": "false"}
QUERIES["watchKeys"] = {"table": "packages", "key": '"bash"', "follow": "false"}

for name in ORDER:
    path, method, operation = operations[name]
    segments["node"] = "n3" if name in ("drainNode", "getNodeMetrics", "listNodeWatches", "getTraffic") else "n4"
    if name == "detachTable":
        orders = {"name": "orders", "columns": [{"name": "id", "type": "int64"}], "primary_key": ["id"], "colocation": "shop"}
        requests.post(f"{url}/v1/tables", json=orders, headers=headers).raise_for_status()
        segments["shard"] = requests.get(f"{url}/v1/shards?table=orders", headers=headers).json()["shards"][0]["id"]
    body = {"body": operation["requestBody"]["content"]["application/json"]["example"]} if "requestBody" in operation else {}
    case = schema[path][method].Case(
        path_parameters={key: text for key, text in segments.items() if f"{{{key}}}" in path}, query=QUERIES.get(name, {}), **body)
    for _ in range(100):
        response = case.call_and_validate(base_url=url, headers=headers, checks=CHECKS)
        if "retry-after" not in response.headers or name == "leads":
            break
        time.sleep(0.1)
    assert response.status_code < 300 or response.status_code == EXPECTED_FAILURES.get(name), (name, response.text)
    if name == "beginTransaction":
        segments["transaction"] = response.json()["id"]
    if name == "grantLease":
        segments["lease"] = response.json()["id"]
    if name == "issueToken":
        segments["serial"] = response.json()["serial"]
    if name == "pinSnapshot":
        segments["snapshot"] = response.json()["snapshot"]
    if name == "listShards":
        segments["shard"] = next(one["id"] for one in response.json()["shards"] if one["table"] == segments["table"])
    if name == "drainNode":
        segments["job"] = response.json()["id"]
