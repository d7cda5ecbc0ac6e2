#!/usr/bin/env python3
"""Creates a table and works with its rows over gRPC, using only stock grpcio. In this directory:

    pip install grpcio grpcio-tools
    python3 -m grpc_tools.protoc -I.. --python_out=. --grpc_python_out=. filestore.proto
    . ../../Cluster/.local/env        # FS_ENDPOINTS, FS_CA, FS_TOKEN
    python3 rows.py
"""

import os
import pathlib
import uuid

import grpc

import filestore_pb2 as fs
import filestore_pb2_grpc as services

address = os.environ["FS_ENDPOINTS"].split(",")[0].removeprefix("https://")  # any node will do
channel = grpc.secure_channel(address, grpc.composite_channel_credentials(
    grpc.ssl_channel_credentials(pathlib.Path(os.environ["FS_CA"]).read_bytes()),
    grpc.access_token_call_credentials(os.environ["FS_TOKEN"])))
tables, rows = services.TablesStub(channel), services.RowsStub(channel)


def key(name):
    return fs.Key(values=[fs.Value(text_value=name)])


def write(name, moons, **condition):
    row = fs.Row(columns={"moons": fs.Value(int64_value=moons)})
    return fs.WriteRequest(table="planets", key=key(name), row=row, **condition)


tables.Create(fs.Table(name="planets", primary_key=["name"], columns=[
    fs.Column(name="name", type=fs.TEXT), fs.Column(name="moons", type=fs.INT64)]))

# An idempotency key makes a write safe to retry, even if its outcome is unknown.
for planet in ("earth", "mars"):
    rows.Put(write(planet, 1), metadata=[("idempotency-key", str(uuid.uuid4()))], timeout=10)

# Compare and set: the second update fails because its etag is stale.
etag = rows.Get(fs.GetRequest(table="planets", key=key("mars"))).etag
rows.Update(write("mars", 2, if_match=etag))
try:
    rows.Update(write("mars", 3, if_match=etag))
except grpc.RpcError as error:
    trailers = dict(error.trailing_metadata())
    print(error.code().name, trailers["fs-error"], "retry:", trailers["fs-error-retry"])

for page in rows.Scan(fs.ScanRequest(table="planets")):
    for found in page.rows:
        print(found.columns["name"].text_value, found.columns["moons"].int64_value)

tables.Drop(fs.TableName(name="planets"))
channel.close()
