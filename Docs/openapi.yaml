# The JSON API, as GET /v1/openapi.json serves it. After a change, run Docs/embed. Tests/api/rows/test_openapi.py checks conformance.
openapi: 3.1.0
info:
  title: FileStore
  version: "1"
  description: >-
    HTTP/2 or HTTP/1.1 over TLS 1.3; any node accepts any request. HEAD works wherever GET is. Unknown parameters, members and `fs-` headers are
    rejected. A client certificate can be used instead of a token. After a recovery from quorum loss, every response has the header
    `fs-generation`. Docs/API.md is the full reference.
security: [{token: []}, {password: []}]

components:
  securitySchemes:
    token: {type: http, scheme: bearer, description: Issued by `fscluster token`.}
    password: {type: http, scheme: basic, description: Set with `fscluster users passwd`.}

  parameters:
    table: {name: table, in: path, required: true, schema: &Name {$ref: "#/components/schemas/Name"}, example: packages}
    key:
      name: key
      in: query
      required: true
      description: >-
        The primary key as JSON text, as in a request body: `"bash"` with its quotes, `17`, or `["eu",17]` for a composite key.
        A value of any type may also be given as a JSON string.
      schema: &jsonKey {type: string, minLength: 1, contentMediaType: application/json}
      example: '"bash"'
    pathKey:
      name: key
      in: path
      required: true
      description: >-
        The value of a single-column primary key. It cannot be empty, `.` or `..`, and a proxy may misread a `/` in it. The values
        of a composite key are joined by commas that must not be percent-encoded, which generated clients cannot send. For these
        keys, use /v1/tables/{table}/row.
      schema: &text {type: string}
      example: bash
    columns:
      name: columns
      in: query
      description: The columns to return, by default all. Repeat the parameter, or join the names by commas.
      schema: {type: array, minItems: 1, items: {type: string, minLength: 1}}
      example: [name]
    timeout:
      name: fs-timeout-ms
      in: header
      description: The request timeout. For a stream it applies to each step.
      schema: {type: integer, minimum: 1, maximum: 120000, default: 10000}
    route:
      name: fs-route
      in: header
      description: Instead of forwarding the request, the node returns 421 and names the leader.
      schema: {type: string, enum: [direct]}
    read:
      name: fs-read
      in: header
      description: "`linearizable`; `follower` (not for streams); or `snapshot=N` with an `fs-snapshot` or an etag."
      schema: {type: string, pattern: '^(linearizable|follower|snapshot=([1-9][0-9]{0,19}|"[1-9][0-9]{0,19}"))$', default: linearizable}
    ifMatch: {name: if-match, in: header, description: Write only if the row has this etag., schema: {type: string, pattern: '^"[^"]*"$'}}
    ifNoneMatch: {name: if-none-match, in: header, description: Write only if the row does not exist. Cannot be combined with `if-match`., schema: {type: string, enum: ["*"]}}
    cachedVersions:
      name: if-none-match
      in: header
      description: "`*` or a comma-separated list of etags, which may be weak. The response is 304 if one matches the row."
      schema: *text
    idempotencyKey:
      name: idempotency-key
      in: header
      description: The write takes effect once; a retry gets the original response. Reusing the key for a different request returns 422.
      schema: {type: string, pattern: "^[!-~]{1,64}$"}
    sequence:
      name: fs-sequence
      in: header
      description: Makes the `idempotency-key` reusable. The value numbers its uses.
      schema: {type: integer, format: int64, minimum: 1, maximum: 999999999999999999}
    inTransaction:
      name: fs-transaction
      in: header
      description: >-
        The ID of the transaction in which the call runs. With `; commit` after it, the transaction is committed if the call succeeds.
        `begin` starts a transaction, whose ID is in the response header of the same name. A stream takes only an ID. Cannot be
        combined with `idempotency-key`, or with a snapshot or follower read.
      schema:
        type: string
        pattern: "^([0-9a-f]{32}(; *commit)?|begin(; *isolation=(serializable|repeatable-read|read-committed))?(; *read-only)?)$"
    lock:
      name: fs-lock
      in: header
      description: Locks the rows that are read until the transaction ends. Requires `fs-transaction`.
      schema: {type: string, enum: [update, share]}
    lease:
      name: fs-lease
      in: header
      description: Attaches the rows that are written to this lease, so that they are deleted when it ends.
      schema: &leaseID {type: string, pattern: "^[1-9][0-9]{0,17}$"}
    transaction: {name: transaction, in: path, required: true, schema: &transactionID {type: string, pattern: "^[0-9a-f]{32}$"}}
    create:
      {name: create, in: query, description: Creates a missing row with the amounts as its values., schema: {type: boolean, default: false}}
    savepoint:
      {name: savepoint, in: path, required: true, description: 1 to 63 bytes of UTF-8., schema: {type: string, minLength: 1, maxLength: 63}, example: first}

  headers:
    etag:
      description: The row's version. Absent if the row is an uncommitted write of the caller's transaction.
      schema: {type: string, pattern: '^"[0-9]+"$'}
    location: {description: The path and query of what was created., required: true, schema: *text}
    replayed: {description: This response is replayed from an earlier request with the same idempotency key., schema: {type: string, enum: ["true"]}}
    snapshot: {description: The read timestamp. Absent in a transaction., schema: &digits {type: string, pattern: "^[0-9]+$"}}
    staleness: {description: The maximum staleness of a follower read., schema: &count {type: integer, format: int64, minimum: 0}}
    began: {description: "The transaction that `fs-transaction: begin` has started. It is open even if the call has failed.", schema: *transactionID}
    committed: {description: "The commit timestamp after `fs-transaction: ID; commit`. It is the etag of all written rows.", schema: *digits}

  responses:
    Problem:
      description: An error (RFC 9457).
      headers:
        retry-after: {description: "Seconds, with `retry: later`.", schema: *count}
        fs-replayed: &replayed {$ref: "#/components/headers/replayed"}
        fs-transaction: &began {$ref: "#/components/headers/began"}
      content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}

  schemas:
    Name:
      type: string
      description: >-
        1 to 63 bytes of UTF-8 without NUL, compared byte by byte. A new table cannot be named `.` or `..`, or start with `fs_`.
      minLength: 1
      maxLength: 63
    Row:
      type: object
      description: Values by column. decimal, uuid, bytes (base64) and timestamp (RFC 3339) are strings.
      additionalProperties: true
    Key:
      description: A value, or the values of a composite key.
      anyOf: [&component {type: [string, integer, boolean]}, {type: array, minItems: 2, items: *component}]
    Problem:
      type: object
      required: [type, title, status, detail, code, retry, request_id]
      properties:
        type: {type: string, pattern: "^urn:filestore:"}
        title: *text
        status: {type: integer, minimum: 400, maximum: 599}
        detail: {type: string, description: A human-readable explanation with a hint.}
        code:
          type: string
          enum: [invalid-json, invalid-key, invalid-row, invalid-argument, unknown-column, type-mismatch, unauthenticated, forbidden,
                 not-found, table-not-found, row-not-found, node-not-found, job-not-found, method-not-allowed, table-exists,
                 conflict, node-in-use, snapshot-too-old, condition-failed, too-large, unsupported-type, wrong-node, idempotency-mismatch, overloaded,
                 internal, not-supported, no-quorum, not-ready, disk-full, draining, outcome-unknown, deadline-exceeded,
                 serialization-failure, deadlock, transaction-expired, transaction-not-found, transaction-finished, transaction-busy,
                 read-only-transaction, savepoint-not-found, cursor-too-old, subscription-not-found, subscription-exists,
                 standby, lease-not-found]
        retry:
          type: string
          enum: [never, later, elsewhere, unknown]
          description: The request may have been executed only if this is `unknown`.
        request_id: *text
        leader: *text
        leader_address: *text
        epoch: *count
        shard:
          type: object
          description: For `wrong-node`, the shard that `leader` leads. Its bounds are written as in the list of shards.
          required: [id, start, end]
          properties: {id: *count, start: *text, end: *text}
        table: *text
        key: *text
        operation: *count
        current_etag: *digits
        sqlstate: {type: string, description: The code of an SQL statement's error.}
    Table:
      type: object
      additionalProperties: false
      required: [name, columns, primary_key]
      properties:
        name: *Name
        columns: {type: array, minItems: 1, maxItems: 1000, items: {$ref: "#/components/schemas/Column"}}
        primary_key: &names {type: array, minItems: 1, uniqueItems: true, items: *Name}
        partition: {type: string, enum: [range, hash]}
        shards: {type: integer, minimum: 1, maximum: 256, description: More than 1 only with partition hash.}
        replicas: {type: integer, minimum: 1, maximum: 9, default: 3, description: "A new table with 3 follows its database."}
        auto_split: {type: boolean, default: true, description: Split and merge the shards automatically by size and load.}
        colocation: *Name
        expiry_column: {type: string, description: A timestamp column. Each row is deleted soon after its time in that column.}
        expiry_interval: {type: string, description: A time such as 30 days. Each row is then deleted that long after its time in expiry_column.}
        expiry_paused: {type: boolean, default: false, description: Whether the deletion of expired rows is paused.}
        sql: {type: boolean, enum: [true], writeOnly: true, description: "Chooses the key-value format, which allows large rows and all types of SQL."}
        storage: {type: string, readOnly: true, description: "The format: sql for key-value, and otherwise typed or absent."}
        indexes: {type: array, readOnly: true, description: The secondary indexes., items: {type: object}}
    Column:
      type: object
      additionalProperties: false
      required: [name, type]
      properties:
        name: *Name
        type: {type: string, enum: [bool, int64, float64, decimal, text, bytes, timestamp, uuid, json]}
        nullable: {type: boolean}
        default: {description: A value of the column's type. Allowed only for nullable columns.}
        sql_type: {type: string, description: The type in SQL.}
        sql_default: {type: string, description: "The default in SQL, as an expression."}
    Operation:
      type: object
      description: >-
        All but insert and delete_range have a `key`, and at most one condition. Put, patch and insert have a `row`. An increment has
        `by`, and optionally `create` and `if_match`. The bounds, `all` and `limit` belong to delete_range.
      additionalProperties: false
      required: [op, table]
      properties:
        op: {type: string, enum: [put, patch, delete, check, increment, insert, delete_range]}
        table: *Name
        key: &Key {$ref: "#/components/schemas/Key"}
        row: &Row {$ref: "#/components/schemas/Row"}
        if_match: &version {type: string, pattern: '^([0-9]{1,20}|"[0-9]{1,20}")$'}
        if_none_match: {type: boolean}
        by: *Row
        create: {type: boolean}
        start_key: *Key
        end_key: *Key
        prefix_key: *Key
        all: {type: boolean}
        limit: {type: integer, format: int64, minimum: 1}
    Snapshot:
      type: object
      required: [snapshot, owner, age_seconds, expires_in_seconds]
      properties: {snapshot: *digits, owner: *text, age_seconds: *count, expires_in_seconds: *count}
    Lease:
      type: object
      required: [id, owner, state, ttl_ms, remaining_ms, epoch]
      properties:
        id: *digits
        owner: *text
        state: {type: string, enum: [active, ended], description: An ended lease is listed until its rows are deleted.}
        ttl_ms: *count
        remaining_ms: *count
        epoch: {type: integer, format: int64, minimum: 0, description: The first part of a fencing token.}
        waits_for: {type: string, description: Why the last attempt to delete the rows has failed.}
    TransactionStatus:
      type: object
      required: [state]
      properties:
        state: {type: string, enum: [active, committed, aborted]}
        timestamp: {<<: *digits, description: "The commit timestamp, which is the etag of every written row. Only if committed."}
    OpenTransaction:
      type: object
      required: [id, user, isolation, state, age_ms, locks, written_bytes]
      properties:
        id: *transactionID
        user: {type: string, description: Empty for a batch that spans shards.}
        isolation: &isolation {type: string, enum: [serializable, repeatable-read, read-committed]}
        state: {type: string, enum: [idle, running, committing]}
        age_ms: *count
        locks: {<<: *count, description: "The locked rows, except those whose writes are already stored in their shards."}
        written_bytes: *count
    LockWait:
      type: object
      required: [transaction, table, key, blocked_by, wait_ms]
      properties:
        transaction: {type: [string, "null"], description: Null for a request outside a transaction.}
        table: &textOrNull {type: [string, "null"]}
        key: *textOrNull
        blocked_by: {type: array, items: *transactionID}
        wait_ms: *count
    ShardMap:
      type: object
      required: [epoch, shards, nodes]
      properties:
        epoch: *count
        shards: {type: array, items: {$ref: "#/components/schemas/Shard"}}
        nodes: {type: array, items: {type: object, required: [id, address], properties: {id: *text, address: *text}}}
        partitioning: {type: object, description: "Only for a partitioned table: which leaf has a key. Docs/API/Writing-a-client.md describes it."}
    Shard:
      type: object
      required: [id, table, start, end, leader, replicas, epoch]
      properties:
        id: *count
        table: *text
        start: &bound {type: string, description: Base64 of an encoded key or key prefix. Empty if unbounded.}
        end: *bound
        start_key: &boundValues {type: string, description: "In the key-value format, the values of the bound as in a path."}
        end_key: *boundValues
        key_encoding: {type: array, items: *text, description: The leading parts of a key. Only the first shard of a split table in the key-value format has it.}
        leaf: *count
        leaf_key_encoding: {type: array, items: *text, description: "In a partitioned table, the key_encoding of a split leaf."}
        leader: *textOrNull
        leader_lane: *count
        replicas: {type: [array, "null"], minItems: 1, items: {type: object, required: [node, role], properties: {node: *text, lane: *count, role: {enum: [voter, learner]}}}}
        epoch: *count
        colocation: *Name
    Job:
      type: object
      required: [id, kind, state, shards, nodes, reason]
      properties:
        id: *count
        kind: {type: string, enum: [split, detach, merge, move, leader, drain]}
        state: {type: string, enum: [running, saving, cancelling, done, cancelled]}
        shards: {type: array, items: *count}
        nodes: {type: array, items: *text}
        table: *text
        reason: {type: string, description: "Why the job was started and, if applicable, why it was cancelled."}
        started_at: {type: string, format: date-time, description: Absent if the job has started before cluster version 4.}
        finished_at: {type: string, format: date-time, description: "Absent while the job runs, and if it has finished before cluster version 4."}
        waits_for: {type: string, description: What the job is waiting for. Absent once it has finished.}
    Cluster:
      type: object
      required: [name, id, version, cluster_version, oldest_supported_version, newest_supported_version, generation, health, failures_tolerated, limits, role]
      properties:
        name: *text
        id: *text
        version: *text
        cluster_version: *count
        oldest_supported_version: *count
        newest_supported_version: *count
        generation: *count
        health: {type: string, enum: [ok, degraded, down]}
        failures_tolerated: *count
        databases:
          type: array
          description: The 100 most vulnerable databases, worst first.
          items:
            type: object
            required: [name, replicas, available, failures_tolerated]
            properties: {name: *text, replicas: *count, available: {type: boolean}, failures_tolerated: *count}
        limits: {type: array, items: *text, description: "Human-readable descriptions of current problems."}
        unavailable: {type: array, items: *text, description: "What has no quorum, such as `database shop` or `table orders`."}
        unrecoverable: {type: array, items: *text, description: "What a recovery from quorum loss has lost, in the same form."}
        node: {type: string, description: The node whose view this is.}
        leader: *text
        role: &role {type: string, enum: [primary, standby]}
        replication:
          type: object
          description: Absent unless the cluster is linked to another datacenter.
          required: [state]
          properties:
            state: &linkState
              {type: string, enum: [primary, fenced, deposed, copying, following, paused, switching, promoting, reverting]}
            replicated_timestamp: *text
            lag_ms: *count
    Settings:
      type: object
      required: [node, settings, inherited]
      properties:
        node: *text
        settings:
          type: array
          items:
            type: object
            required: [name, value, source, node_value, valid_values]
            properties:
              name: *text
              value: {type: string, description: The value in effect on the responding node.}
              source: {type: string, enum: [cluster, node, default]}
              node_value: {type: [string, "null"], description: The value in that node's own configuration.}
              valid_values: *text
        inherited: {type: object, additionalProperties: *text, description: What a joining node copies from that node's file.}
    Upgrade:
      type: object
      required: [cluster_version, target_version, state, blockers, nodes]
      properties:
        cluster_version: *count
        target_version: *count
        standby_version: *count
        state: {type: string, enum: [finalized, ready, blocked]}
        blockers: {type: array, items: *text, description: Why the cluster cannot be finalized at the target version.}
        nodes:
          type: array
          items:
            type: object
            required: [id, state]
            properties:
              id: *text
              state: {type: string, enum: [up, down]}
              version: *text
              oldest_supported_version: *count
              newest_supported_version: *count
              required_version: *count
    Recovery:
      type: object
      required: [generation, survivors, lost, shards]
      properties:
        generation: *count
        survivors: {type: array, items: *text}
        lost: {type: array, items: *text}
        shards:
          type: array
          description: The shards that have lost their quorum.
          items: {type: object, properties: {id: *count, table: *textOrNull, colocation: *text, preserved_through: *text, uncertain_entries: *count}}
    Node:
      type: object
      required: [id, address, member, version, state, replicas]
      properties:
        id: *text
        address: *text
        member: {enum: [voter, learner, joining, leaving, null]}
        datacenter: *text
        zone: *text
        version: *textOrNull
        state: {type: string, enum: [up, draining, relayed, stalled, failed, down]}
        lanes: *count
        replicas: {type: array, items: {$ref: "#/components/schemas/Replica"}}
        disk:
          type: object
          properties: {data_bytes: *count, garbage_bytes: *count, free_bytes: *count, log_bytes: *count,
                       limit_bytes: &countOrNull {type: [integer, "null"]}}
        scrub:
          type: object
          properties: {state: {enum: [running, waiting, "off"]}, percent: *countOrNull, passes: *count,
                       finished_seconds_ago: *countOrNull, damage_found: *count, damage_rewritten: *count}
        memory: {type: object, properties: {resident_bytes: *count, budget_bytes: *count}}
    Replica:
      type: object
      required: [shard, table, role, term, leader, commit_index, applied_index, state_hash]
      properties: {shard: *count, table: *textOrNull, lane: *count, role: *text, term: *count, leader: *textOrNull, commit_index: *count,
                   applied_index: *count, last_index: *count, held_by_all_index: *count, state_hash: *textOrNull, rows: *count,
                   log_bytes: *count, log_bytes_max: *count, bytes: *count, requests_per_second: *count, note: *text}

paths:
  /v1/tables:
    parameters: &common [&timeout {$ref: "#/components/parameters/timeout"}, &route {$ref: "#/components/parameters/route"}]
    get:
      operationId: listTables
      summary: List all tables except the system tables
      description: In any call that names tables, the headers `fs-database` and `fs-schema` select another database or schema of SQL.
      responses:
        <<: &errors {"400": &problem {$ref: "#/components/responses/Problem"}, "401": *problem, "403": *problem, "413": *problem, "421": *problem,
                     "429": *problem, "500": *problem, "501": *problem, "503": *problem, "504": *problem}
        "200":
          description: The table descriptions.
          content:
            application/json:
              schema: {type: object, required: [tables], properties: {tables: {type: array, items: &Table {$ref: "#/components/schemas/Table"}}}}
    post:
      operationId: createTable
      summary: Create a table
      requestBody:
        required: true
        content:
          application/json:
            schema: *Table
            example: {name: packages, columns: [{name: name, type: text}, {name: size, type: int64, nullable: true}], primary_key: [name]}
      responses:
        <<: *errors
        "201":
          description: The table description with defaults filled in.
          headers: {location: &location {$ref: "#/components/headers/location"}}
          content: {application/json: {schema: *Table}}
        "409": *problem
        "415": *problem

  /v1/tables/{table}:
    parameters: [&table {$ref: "#/components/parameters/table"}, *timeout, *route]
    get:
      operationId: getTable
      summary: Describe a table
      responses: {<<: *errors, "200": {description: The table description., content: {application/json: {schema: *Table}}}, "404": *problem}
    patch:
      operationId: changeTable
      summary: Change a table in one transaction
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [changes]
              properties:
                changes:
                  type: array
                  minItems: 1
                  items:
                    type: object
                    required: [op]
                    description: Docs/API.md lists the other members of each operation.
                    properties:
                      op:
                        type: string
                        enum: [add_column, alter_column, drop_column, rename_column, add_index, drop_index, add_check, add_foreign_key,
                               drop_constraint, set_replicas, set_expiry, rename]
            example: {changes: [{op: add_column, name: note, type: text, nullable: true}]}
      responses:
        <<: *errors
        "200": {description: The new description., content: {application/json: {schema: *Table}}}
        "404": *problem
        "409": *problem
        "415": *problem
    delete:
      operationId: dropTable
      summary: Drop a table with its rows
      parameters:
        - {name: confirm, in: query, required: true, description: Must repeat the table name., schema: *Name, example: packages}
      responses: {<<: *errors, "204": &done {description: Done.}, "403": *problem, "404": *problem, "409": *problem}

  /v1/tables/{table}/rows:
    parameters: [*table, *timeout, *route]
    get:
      operationId: scan
      summary: Scan rows in key order
      parameters:
        - &startKey
          name: start_key
          in: query
          description: 'Inclusive lower bound. A key or its leading values as JSON text: `"m"`, `["eu"]` or `["eu",17]`.'
          schema: *jsonKey
        - &endKey {name: end_key, in: query, description: "Exclusive upper bound, written like `start_key`.", schema: *jsonKey}
        - &prefixKey
          name: prefix_key
          in: query
          description: Written like `start_key`. If its last value is text or bytes, it matches every value that starts with it.
          schema: *jsonKey
        - &start
          name: start
          in: query
          description: >-
            Like `start_key`, but plain text: the value of a single-column key, or the first value of a composite key if it has
            no comma. `start`, `end` and `prefix` cannot be combined with the parameters that take JSON.
          schema: *text
        - &end {name: end, in: query, description: "Like `end_key`, but plain text. See `start`.", schema: *text}
        - &prefix {name: prefix, in: query, description: "Like `prefix_key`, but plain text. See `start`.", schema: *text}
        - {name: limit, in: query, description: "The maximum number of rows. For a page, the default is 1000 and the maximum 10000.", schema: {type: integer, minimum: 1}}
        - {name: order, in: query, schema: {type: string, enum: [asc, desc]}}
        - {name: cursor, in: query, description: The cursor from the previous page., schema: *text}
        - {name: index, in: query, description: "An ordered index, whose columns replace the key.", schema: *Name}
        - &columns {$ref: "#/components/parameters/columns"}
        - &read {$ref: "#/components/parameters/read"}
        - &inTransaction {$ref: "#/components/parameters/inTransaction"}
        - &lock {$ref: "#/components/parameters/lock"}
      responses:
        <<: &readErrors {<<: *errors, "403": *problem, "404": *problem, "409": *problem, "410": *problem}
        "200":
          description: >-
            A page, which may be empty. It has a cursor if there may be more rows.
            With `accept: application/x-ndjson` a stream, one row per line, with the trailer
            `fs-cursor` if there are more rows. A stream that fails after it has begun is aborted.
          headers: &readHeaders
            <<: &transactionHeaders {fs-transaction: *began, fs-committed: {$ref: "#/components/headers/committed"}}
            fs-snapshot: {$ref: "#/components/headers/snapshot"}
            fs-staleness-ms: &staleness {$ref: "#/components/headers/staleness"}
          content:
            application/json: {schema: {type: object, required: [rows], properties: {rows: {type: array, items: *Row}, cursor: *text}}}
            application/x-ndjson: {}
    post:
      operationId: insertRow
      summary: Insert a row with a generated key
      description: >-
        A key column that the row omits gets its default or identity. Without one, the last key column is generated if its type is
        `int64`, `uuid` or `text`.
      parameters:
        - &once {$ref: "#/components/parameters/idempotencyKey"}
        - &sequence {$ref: "#/components/parameters/sequence"}
        - *inTransaction
        - &attach {$ref: "#/components/parameters/lease"}
      requestBody: &row {required: true, content: {application/json: {schema: *Row, example: {size: 7}}}}
      responses:
        <<: &writeErrors {<<: *readErrors, "412": *problem, "415": *problem, "422": *problem}
        "201":
          description: The key columns of the new row.
          headers: &createdHeaders {<<: *transactionHeaders, etag: &etag {$ref: "#/components/headers/etag"}, location: *location, fs-replayed: *replayed}
          content: &rowContent {application/json: {schema: *Row}}
    delete:
      operationId: deleteRange
      summary: Delete the rows in a range of keys atomically
      parameters:
        - *startKey
        - *endKey
        - *prefixKey
        - *start
        - *end
        - *prefix
        - {name: all, in: query, description: Deletes all rows. It is required unless there is a bound that is not empty., schema: {type: boolean}}
        - {name: limit, in: query, description: Deletes only the first rows in key order., schema: {type: integer, minimum: 1}}
        - *once
        - *sequence
        - *inTransaction
      responses:
        <<: *writeErrors
        "200":
          description: The number of deleted rows, and whether `limit` has left rows in the range.
          headers: &doneHeaders {<<: *transactionHeaders, fs-replayed: *replayed}
          content: {application/json: {schema: {type: object, required: [deleted, more], properties: {deleted: *count, more: {type: boolean}}}}}

  /v1/tables/{table}/row:
    parameters: [*table, {$ref: "#/components/parameters/key"}, *timeout, *route]
    put: &putRow
      operationId: putRow
      summary: Create or replace a row
      parameters: &write
        - &ifMatch {$ref: "#/components/parameters/ifMatch"}
        - &ifNoneMatch {$ref: "#/components/parameters/ifNoneMatch"}
        - *once
        - *sequence
        - *inTransaction
        - *attach
      requestBody: *row
      responses:
        <<: *writeErrors
        "200": &written {description: Written., headers: &writtenHeaders {<<: *doneHeaders, etag: *etag}}
        "201": {description: Created., headers: *createdHeaders}
    get: &getRow
      operationId: getRow
      summary: Read a row
      parameters: [*columns, *read, *inTransaction, *lock, {$ref: "#/components/parameters/cachedVersions"}]
      responses:
        <<: *readErrors
        "200": {description: The row., headers: {<<: *transactionHeaders, etag: *etag, fs-staleness-ms: *staleness}, content: {application/json: {schema: *Row}}}
        "304": {description: The row has an etag that `if-none-match` lists., headers: {<<: *transactionHeaders, etag: *etag, fs-staleness-ms: *staleness}}
    patch: &updateRow
      operationId: updateRow
      summary: Change the named columns of a row
      parameters: *write
      requestBody: *row
      responses: {<<: *writeErrors, "200": *written}
    delete: &deleteRow
      operationId: deleteRow
      summary: Delete a row
      parameters: [*ifMatch, *ifNoneMatch, *once, *sequence, *inTransaction]
      responses: {<<: *writeErrors, "204": {description: Deleted., headers: *doneHeaders}}

  /v1/tables/{table}/rows/{key}:
    description: A shorthand for /v1/tables/{table}/row with simple keys. Programs that handle arbitrary keys should not use it.
    parameters: [*table, {$ref: "#/components/parameters/pathKey"}, *timeout, *route]
    put: {<<: *putRow, operationId: putRowByPath, summary: Create or replace a row that has a simple key}
    get: {<<: *getRow, operationId: getRowByPath, summary: Read a row that has a simple key}
    patch: {<<: *updateRow, operationId: updateRowByPath, summary: Change the named columns of a row that has a simple key}
    delete: {<<: *deleteRow, operationId: deleteRowByPath, summary: Delete a row that has a simple key}

  /v1/tables/{table}/row/increment:
    parameters: [*table, {$ref: "#/components/parameters/key"}, *timeout, *route]
    post: &incrementRow
      operationId: incrementRow
      summary: Add amounts to numeric columns of a row
      parameters: [{$ref: "#/components/parameters/create"}, *ifMatch, *once, *sequence, *inTransaction, *attach]
      requestBody:
        description: The amount for each column. A null in the row counts as zero.
        required: true
        content: {application/json: {schema: *Row, example: {size: 1}}}
      responses:
        <<: *writeErrors
        "200": {description: The new values of those columns., headers: *writtenHeaders, content: *rowContent}
        "201": {description: The row was created with these values., headers: *writtenHeaders, content: *rowContent}

  /v1/tables/{table}/rows/{key}/increment:
    parameters: [*table, {$ref: "#/components/parameters/pathKey"}, *timeout, *route]
    post: {<<: *incrementRow, operationId: incrementRowByPath, summary: Add amounts to numeric columns of a row that has a simple key}

  /v1/lookup:
    parameters: *common
    post:
      operationId: lookup
      summary: Read up to 10000 rows of each of up to 64 tables at one timestamp
      parameters: [*read, *inTransaction, *lock]
      requestBody:
        required: true
        content:
          application/json:
            schema:
              oneOf:
                - &lookup
                  type: object
                  additionalProperties: false
                  required: [table, keys]
                  properties: {table: *Name, keys: {type: array, maxItems: 10000, items: *Key}, columns: *names}
                - type: object
                  additionalProperties: false
                  required: [lookups]
                  properties: {lookups: {type: array, minItems: 1, maxItems: 64, items: *lookup}}
            example: {table: packages, keys: [bash, zsh], columns: [name]}
      responses:
        <<: *readErrors
        "200":
          description: The rows in request order, with null for missing rows. For `lookups`, one result per lookup.
          headers: *readHeaders
          content:
            application/json:
              schema:
                oneOf:
                  - &found {type: object, required: [rows], properties: {rows: {type: array, items: {anyOf: [*Row, {type: "null"}]}}}}
                  - {type: object, required: [results], properties: {results: {type: array, items: *found}}}
        "415": *problem

  /v1/batch:
    parameters: *common
    post:
      operationId: batch
      summary: Execute operations on any tables atomically
      parameters: [*once, *sequence, *inTransaction, *attach]
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [operations]
              properties: {operations: {type: array, minItems: 1, maxItems: 10000, items: {$ref: "#/components/schemas/Operation"}}}
            example: {operations: [{op: put, table: packages, key: bash, row: {size: 7}}]}
      responses:
        <<: *writeErrors
        "200":
          description: A result for each operation. Uncommitted writes of a transaction have no etag.
          headers: *doneHeaders
          content:
            application/json:
              schema:
                type: object
                required: [results]
                properties:
                  results:
                    type: array
                    items:
                      type: object
                      required: [status]
                      properties: {status: *count, etag: *digits, row: *Row, deleted: *count, more: {type: boolean}}

  /v1/transactions:
    parameters: *common
    post:
      operationId: beginTransaction
      summary: Begin a transaction
      description: Row calls, scans, lookups and batches take part in it with the header `fs-transaction`, through any node.
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties: {isolation: {<<: *isolation, default: serializable}, read_only: {type: boolean, default: false}}
            example: {isolation: serializable, read_only: false}
      responses:
        <<: *errors
        "201":
          description: The transaction.
          headers: {location: *location}
          content:
            application/json:
              schema:
                type: object
                required: [id, expires]
                properties:
                  id: *transactionID
                  expires: {type: string, description: When the transaction is rolled back unless it receives a request (RFC 3339).}
        "415": *problem
    get:
      operationId: listTransactions
      summary: List the responding node's transactions and lock waits
      responses:
        <<: *errors
        "200":
          description: The transactions that this node coordinates, and the waits in the shards that it leads.
          content:
            application/json:
              schema:
                type: object
                required: [node, oldest_snapshot, transactions, lock_waits]
                properties:
                  node: *text
                  oldest_snapshot: {type: [string, "null"], description: The timestamp at which the cluster's oldest open transaction began.}
                  transactions: {type: array, items: {$ref: "#/components/schemas/OpenTransaction"}}
                  lock_waits: {type: array, items: {$ref: "#/components/schemas/LockWait"}}

  /v1/transactions/{transaction}:
    parameters: &ofTransaction [&transaction {$ref: "#/components/parameters/transaction"}, *timeout, *route]
    get:
      operationId: getTransaction
      summary: Get a transaction's status
      description: If the node that began the transaction is unreachable, this call aborts the transaction unless it has committed.
      responses: &transactionStatus
        <<: *readErrors
        "200": {description: The status., content: {application/json: {schema: {$ref: "#/components/schemas/TransactionStatus"}}}}

  /v1/transactions/{transaction}/commit:
    parameters: *ofTransaction
    post: {operationId: commitTransaction, summary: Commit a transaction; safe to repeat, responses: *transactionStatus}

  /v1/transactions/{transaction}/rollback:
    parameters: *ofTransaction
    post: {operationId: rollbackTransaction, summary: Roll back a transaction; safe to repeat, responses: *transactionStatus}

  /v1/transactions/{transaction}/savepoints/{savepoint}:
    parameters: &ofSavepoint [*transaction, {$ref: "#/components/parameters/savepoint"}, *timeout, *route]
    put: {operationId: setSavepoint, summary: Set a savepoint, responses: &savepointDone {<<: *readErrors, "204": *done}}
    delete: {operationId: releaseSavepoint, summary: Remove a savepoint and all later ones but keep their writes, responses: *savepointDone}

  /v1/transactions/{transaction}/savepoints/{savepoint}/rollback:
    parameters: *ofSavepoint
    post: {operationId: rollbackToSavepoint, summary: Undo the writes and release the locks since a savepoint, responses: *savepointDone}

  /v1/snapshots:
    parameters: *common
    post:
      operationId: pinSnapshot
      summary: Pin a snapshot at the current timestamp
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: object, additionalProperties: false, properties: {keep: {type: string, description: 1s to 168h., default: 1h}}}
            example: {keep: 30m}
      responses:
        <<: &adminErrors {<<: *errors, "404": *problem, "409": *problem, "415": *problem}
        "201": {description: Pinned., content: {application/json: {schema: &Snapshot {$ref: "#/components/schemas/Snapshot"}}}}
    get:
      operationId: listSnapshots
      summary: List the pinned snapshots
      responses:
        <<: *errors
        "200":
          description: Oldest first.
          content:
            application/json:
              schema:
                type: object
                required: [snapshots, retained_versions, retained_bytes]
                properties: {snapshots: {type: array, items: *Snapshot}, retained_versions: *count, retained_bytes: *count}

  /v1/snapshots/{snapshot}:
    parameters: [{name: snapshot, in: path, required: true, schema: *version}, *timeout, *route]
    patch:
      operationId: renewSnapshot
      summary: Set a new expiry time for a snapshot
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: object, additionalProperties: false, properties: {keep: {type: string, description: 1s to 168h from now., default: 1h}}}
            example: {keep: 1m}
      responses: {<<: *adminErrors, "204": *done}
    delete:
      operationId: releaseSnapshot
      summary: Release a pinned snapshot
      responses: {<<: *errors, "204": *done, "404": *problem}

  /v1/leases:
    parameters: *common
    post:
      operationId: grantLease
      summary: Grant a lease
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: object, additionalProperties: false, required: [ttl], properties: {ttl: {type: string, description: 1s to 168h.}}}
            example: {ttl: 5m}
      responses:
        <<: *adminErrors
        "201": {description: Granted., content: {application/json: {schema: &Lease {$ref: "#/components/schemas/Lease"}}}}
    get:
      operationId: listLeases
      summary: List leases in the order of their IDs
      parameters:
        - {name: after, in: query, description: The `next` of the previous page., schema: {type: string, pattern: "^[0-9]{1,18}$"}}
        - &allOwners
          {name: all, in: query, allowEmptyValue: true, description: Includes the leases of other roles., schema: {type: boolean, default: false}}
      responses:
        <<: &leaseErrors {<<: *errors, "404": *problem, "409": *problem}
        "200":
          description: Up to 1 000 leases.
          content:
            application/json:
              schema:
                type: object
                required: [leases, next]
                properties: {leases: {type: array, items: *Lease}, next: {type: [string, "null"]}}

  /v1/leases/{lease}:
    parameters: &aboutLease [{name: lease, in: path, required: true, schema: *leaseID}, *timeout, *route]
    get:
      operationId: getLease
      summary: Describe a lease
      parameters: [*allOwners]
      responses: &leaseResponses {<<: *leaseErrors, "200": {description: The lease., content: {application/json: {schema: *Lease}}}}
    delete:
      operationId: revokeLease
      summary: End a lease, and wait until its rows are deleted
      parameters: [*allOwners]
      responses: {<<: *leaseErrors, "204": *done}

  /v1/leases/{lease}/renew:
    parameters: *aboutLease
    post:
      operationId: renewLease
      summary: Make a lease last for its whole time from now
      responses: *leaseResponses

  /v1/changes:
    parameters: *common
    get:
      operationId: readChanges
      summary: Stream the changes of one table or of all tables
      parameters:
        - {name: table, in: query, schema: *text, example: packages}
        - {name: bookmark, in: query, schema: *text}
        - {name: subscription, in: query, deprecated: true, description: The name of `bookmark` in release 1.1., schema: *text}
        - {name: after, in: query, description: The `resolved` of a checkpoint., schema: *version}
        - {name: snapshot, in: query, allowEmptyValue: true, schema: {type: boolean, default: false}}
        - {name: follow, in: query, allowEmptyValue: true, schema: {type: boolean, default: true}}
      responses:
        <<: *errors
        "200":
          description: One row change, schema change or checkpoint per line. The stream is endless unless `follow` is false.
          content: {application/x-ndjson: {}}
        "404": *problem
        "410": *problem

  /v1/watch:
    parameters: *common
    get:
      operationId: watchKeys
      summary: Stream the changes of a key, a prefix or a range of one table
      parameters:
        - {name: table, in: query, required: true, schema: *text, example: packages}
        - {name: key, in: query, description: "One key as JSON text. Cannot be combined with bounds.", schema: *jsonKey}
        - {name: start_key, in: query, description: "Inclusive lower bound, as in a scan.", schema: *jsonKey}
        - {name: end_key, in: query, description: "Exclusive upper bound, as in a scan.", schema: *jsonKey}
        - {name: prefix_key, in: query, description: "A prefix of the keys, as in a scan.", schema: *jsonKey}
        - {name: start, in: query, description: "Like `start_key`, but plain text.", schema: *text}
        - {name: end, in: query, description: "Like `end_key`, but plain text.", schema: *text}
        - {name: prefix, in: query, description: "Like `prefix_key`, but plain text.", schema: *text}
        - {name: after, in: query, description: The `resolved` of a checkpoint., schema: *version}
        - {name: snapshot, in: query, allowEmptyValue: true, schema: {type: boolean, default: false}}
        - {name: follow, in: query, allowEmptyValue: true, schema: {type: boolean, default: true}}
      responses:
        <<: *errors
        "200":
          description: One row change or checkpoint per line. The stream is endless unless `follow` is false or the table is dropped.
          content: {application/x-ndjson: {}}
        "404": *problem
        "409": *problem
        "410": *problem

  /v1/sql:
    parameters: *common
    post:
      operationId: executeSQL
      summary: Run one SQL statement as a transaction of its own
      parameters: [*once, *sequence]
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [statement]
              properties:
                statement: *text
                parameters: {type: array, items: {}, description: "$1, $2 and so on."}
                database: {type: string, default: filestore}
                search_path: {type: string, maxLength: 4096, description: Replaces the default of the role and the database.}
                authority:
                  type: string
                  enum: [client, system]
                  default: client
                  description: With `system`, no user-defined function runs, and the search path is `pg_catalog`. It excludes `search_path`.
            example: {statement: "select name from packages where name = $1", parameters: [bash]}
      responses:
        <<: *adminErrors
        "200":
          description: "The result. With `accept: application/x-ndjson`, the columns, each row and the count are separate lines."
          headers: {fs-replayed: *replayed}
          content:
            application/json:
              schema:
                type: object
                required: [columns, rows, affected]
                properties:
                  columns: {type: array, items: {type: object, required: [name, type], properties: {name: *text, type: *text}}}
                  rows: {type: array, items: {type: array, items: {}}}
                  affected: *count
            application/x-ndjson: {schema: *text}
        "410": *problem
        "422": *problem

  /v1/bookmarks:
    parameters: *common
    post: &createBookmark
      operationId: createBookmark
      summary: Retain changes until they are acknowledged
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [name]
              properties: {name: *Name, table: {type: [string, "null"], description: The default is all tables.}}
            example: {name: search, table: packages}
      responses:
        <<: *adminErrors
        "201":
          description: Created.
          content: &bookmark
            application/json:
              schema: &Bookmark
                type: object
                required: [name, table, cursor, owner]
                properties: {name: *text, table: {type: [string, "null"]}, cursor: *version, owner: *text}
        "410": *problem
    get:
      operationId: listBookmarks
      summary: List the bookmarks
      responses:
        <<: *errors
        "200":
          description: Sorted by name.
          content:
            application/json:
              schema:
                type: object
                required: [bookmarks, retained_bytes]
                properties: {bookmarks: {type: array, items: *Bookmark}, retained_bytes: *count}

  /v1/bookmarks/{bookmark}:
    parameters: [{name: bookmark, in: path, required: true, schema: *Name, example: search}, *timeout, *route]
    get: &getBookmark
      operationId: getBookmark
      summary: Describe a bookmark
      responses: {<<: *errors, "200": {description: The bookmark., content: *bookmark}, "404": *problem}
    patch: &acknowledgeBookmark
      operationId: acknowledgeBookmark
      summary: Move a bookmark's cursor forward to a checkpoint
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: object, additionalProperties: false, required: [cursor], properties: {cursor: *version}}
            example: {cursor: "1048577"}
      responses: {<<: *adminErrors, "200": {description: The bookmark., content: *bookmark}}
    delete: &dropBookmark
      operationId: dropBookmark
      summary: Drop a bookmark and release its changes
      responses: {<<: *errors, "204": *done, "404": *problem}

  /v1/subscriptions:
    description: The path of /v1/bookmarks in release 1.1.
    parameters: *common
    post: {<<: *createBookmark, operationId: createSubscription, deprecated: true}
    get:
      operationId: listSubscriptions
      deprecated: true
      summary: List the bookmarks
      responses:
        <<: *errors
        "200":
          description: Sorted by name.
          content:
            application/json:
              schema:
                type: object
                required: [subscriptions, retained_bytes]
                properties: {subscriptions: {type: array, items: *Bookmark}, retained_bytes: *count}

  /v1/subscriptions/{subscription}:
    parameters: [{name: subscription, in: path, required: true, schema: *Name, example: search}, *timeout, *route]
    get: {<<: *getBookmark, operationId: getSubscription, deprecated: true}
    patch: {<<: *acknowledgeBookmark, operationId: acknowledgeChanges, deprecated: true}
    delete: {<<: *dropBookmark, operationId: dropSubscription, deprecated: true}

  /v1/shards:
    parameters: *common
    get:
      operationId: listShards
      summary: List the shards and their leaders
      parameters:
        - {name: table, in: query, schema: *text, example: packages}
        - {name: watch, in: query, allowEmptyValue: true, schema: {type: boolean, default: false}}
      responses:
        <<: *errors
        "200":
          description: The shard map. With `watch=true`, an endless stream with one complete map per line and empty keepalive lines.
          content: {application/json: {schema: {$ref: "#/components/schemas/ShardMap"}}, application/x-ndjson: {}}
        "404": *problem

  /v1/shards/{shard}/leader:
    parameters: &shard [{name: shard, in: path, required: true, schema: {type: integer, minimum: 1, maximum: 4294967295}, example: 1}, *timeout, *route]
    post:
      operationId: transferLeadership
      summary: Transfer a shard's leadership to a node
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: object, additionalProperties: false, required: [to], properties: {to: &node {type: string, pattern: "^n[0-9]+$"}}}
            example: {to: n1}
      responses: {<<: *adminErrors, "204": *done}

  /v1/shards/{shard}/split:
    parameters: *shard
    post:
      operationId: splitShard
      summary: Split a shard at a key
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: object, additionalProperties: false, required: [at], properties: {at: {type: string, description: The first key of the new shard in path form.}}}
            example: {at: m}
      responses: &jobAccepted
        <<: *adminErrors
        "202": {description: The job., content: &job {application/json: {schema: &Job {$ref: "#/components/schemas/Job"}}}}

  /v1/shards/{shard}/detach:
    parameters: *shard
    post:
      operationId: detachTable
      summary: Move a colocated table from its shared shard to a shard of its own
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: object, additionalProperties: false, required: [table], properties: {table: *text}}
            example: {table: orders}
      responses: *jobAccepted

  /v1/shards/{shard}/merge:
    parameters: *shard
    post: {operationId: mergeShard, summary: Merge a shard with the next one, responses: *jobAccepted}

  /v1/shards/{shard}/move:
    parameters: *shard
    post:
      operationId: moveShard
      summary: Move a replica to a member that has none
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [from, to]
              properties:
                from: &lane {type: string, pattern: '^n[1-9][0-9]*(\.[0-9]+)?$', description: 'A node, or one of its lanes, such as n1.2.'}
                to: *lane
            example: {from: n1, to: n4}
      responses: *jobAccepted

  /v1/nodes/{node}/drain:
    parameters: [{name: node, in: path, required: true, schema: *node, example: n3}, *timeout, *route]
    post: {operationId: drainNode, summary: Keep leaders off a node until the job is cancelled, responses: *jobAccepted}

  /v1/nodes/{node}/metrics:
    parameters: [{name: node, in: path, required: true, schema: *node, example: n1}, *timeout, *route]
    get:
      operationId: getNodeMetrics
      summary: Get the metrics of any node; needs no quorum
      responses:
        <<: *errors
        "200": {description: "The text of that node's /metrics.", content: {text/plain: {schema: {type: string}}}}

  /v1/nodes/{node}/watches:
    parameters: [{name: node, in: path, required: true, schema: *node, example: n1}, *timeout, *route]
    get:
      operationId: listNodeWatches
      summary: List the open watches and change feeds of any node; needs no quorum
      responses:
        <<: *errors
        "200":
          description: Those that differ only in their keys form a group. The largest group comes first.
          content:
            application/json:
              schema:
                type: object
                required: [watches, omitted]
                properties:
                  omitted: {<<: *count, description: The watches and feeds whose groups are not listed.}
                  watches:
                    type: array
                    maxItems: 1000
                    items:
                      type: object
                      required: [kind, user, address, database, schema, table, bookmark, count, blocked, age_ms]
                      properties: {kind: {type: string, enum: [watch, feed]}, user: *text, address: *text, database: *textOrNull,
                                   schema: *textOrNull, table: *textOrNull, bookmark: *textOrNull, count: *count, blocked: *count, age_ms: *count}
        "404": *problem

  /v1/nodes/{node}/traffic:
    parameters: [{name: node, in: path, required: true, schema: *node, example: n1}, *timeout, *route]
    get:
      operationId: getTraffic
      summary: Get the whole cluster's traffic of the last day, as one node has recorded it; needs no quorum
      responses:
        <<: *errors
        "200":
          description: The samples are sorted by time. An interval that the node has not observed has none.
          content:
            application/json:
              schema:
                type: object
                required: [interval_seconds, intervals, end, samples]
                properties:
                  interval_seconds: *count
                  intervals: {<<: *count, description: The number of intervals that the history spans.}
                  end: {<<: *count, description: "The end of the last of them, in seconds since 1970."}
                  samples:
                    type: array
                    maxItems: 288
                    items:
                      type: object
                      required: [start, duration_ms, nodes, missing_nodes, sql_statements, sql_writes, sql_p99_us, row_reads,
                                 row_read_p99_us, row_writes, row_write_p99_us]
                      properties: {start: *count, duration_ms: *count, nodes: *count, missing_nodes: *count, sql_statements: *count,
                                   sql_writes: *count, sql_p99_us: *count, row_reads: *count, row_read_p99_us: *count,
                                   row_writes: *count, row_write_p99_us: *count}
        "404": *problem

  /v1/events:
    parameters: *common
    get:
      operationId: listEvents
      summary: List the most recently finished jobs
      responses:
        <<: *errors
        "200":
          description: Oldest first.
          content: {application/json: {schema: {type: object, required: [events], properties: {events: {type: array, items: *Job}}}}}

  /v1/jobs:
    parameters: *common
    get:
      operationId: listJobs
      summary: List the running jobs
      responses:
        <<: *errors
        "200": &running
          description: Oldest first.
          content:
            application/json:
              schema:
                type: object
                required: [jobs, balanced, passed_over]
                properties:
                  jobs: {type: array, items: *Job}
                  balanced: {type: boolean, description: "True if no replica or leader is being moved or is about to be moved."}
                  passed_over:
                    description: Nodes that rebalancing does not use as targets.
                    type: array
                    items:
                      type: object
                      required: [node, state]
                      properties: {node: *text, state: {type: string, enum: [suspect, degraded, drained, down, dead]}}

  /v1/jobs/{job}:
    parameters: [{name: job, in: path, required: true, schema: *count, example: 1}, *timeout, *route]
    get:
      operationId: getJob
      summary: Get a job
      responses: {<<: *errors, "200": {description: The job., content: *job}, "404": *problem}
    delete: {operationId: cancelJob, summary: Cancel a job, responses: *jobAccepted}

  /v1/cluster:
    parameters: *common
    get:
      operationId: getCluster
      summary: Get the cluster's health
      responses:
        <<: *errors
        "200": {description: The status as seen by this node., content: {application/json: {schema: {$ref: "#/components/schemas/Cluster"}}}}

  /v1/replication:
    parameters: *common
    get:
      operationId: getReplication
      summary: Get the state of the link to another datacenter
      parameters: [{name: at, in: query, description: "A snapshot of this standby, whose replicated timestamp is wanted.", schema: *version}]
      responses:
        <<: *errors
        "200": &link
          description: The link's state.
          content:
            application/json:
              schema:
                type: object
                required: [role, state, term, peer, peer_endpoints, replicated_timestamp, handover_timestamp, problem]
                properties:
                  role: *role
                  state: *linkState
                  term: *count
                  peer: *textOrNull
                  peer_endpoints: {type: array, items: *text}
                  peer_authority: *textOrNull
                  replicated_timestamp: *textOrNull
                  replicated_time: *textOrNull
                  lag_ms: *count
                  lag_bytes: *count
                  copied_rows: *count
                  handover_timestamp: *textOrNull
                  handover_time: *textOrNull
                  handover_start: *textOrNull
                  sequence_margin: *count
                  failover:
                    type: [object, "null"]
                    description: Absent or null unless automatic failover is on.
                    required: [state, witness, witness_endpoints, max_data_loss_ms, problem]
                    properties:
                      state: {type: string, enum: [starting, ready, degraded, stopping]}
                      witness: *text
                      witness_endpoints: {type: array, items: *text}
                      max_data_loss_ms: *count
                      lease_ms: *count
                      problem: *textOrNull
                  problem: *textOrNull
        "410": *problem
    delete:
      operationId: unlink
      summary: Forget the other cluster
      responses: &linkResponses {<<: *adminErrors, "200": *link, "403": *problem}

  /v1/replication/identity:
    parameters: *common
    get:
      operationId: getIdentity
      summary: Get what another cluster needs in order to reach and to trust this one
      responses:
        <<: *errors
        "200":
          description: The cluster's ID, addresses and CAs.
          content:
            application/json:
              schema: &Identity
                type: object
                additionalProperties: false
                required: [cluster_id, endpoints, nodes_authority, clients_authority]
                properties: &identityFields
                  cluster_id: *text
                  cluster_version: *text
                  endpoints: {type: string, description: "URLs, separated by commas."}
                  nodes_authority: *text
                  clients_authority: *text
        "409": *problem

  /v1/replication/standby:
    parameters: *common
    post:
      operationId: attachStandby
      summary: On the primary, start retaining changes for a standby; requires a link token, and uses it up
      requestBody:
        required: true
        content:
          application/json:
            schema: &Link {<<: *Identity, properties: {<<: *identityFields, bandwidth: {type: string, description: "A size per second, or 0."}}}
            example: &otherCluster
              cluster_id: 6b1f0c2e9a7d4e38b5c1d0f2a3e4b697
              endpoints: https://db1.example.com:7101
              nodes_authority: "-----BEGIN CERTIFICATE-----…"
              clients_authority: "-----BEGIN CERTIFICATE-----…"
      responses: *linkResponses

  /v1/replication/primary:
    parameters: *common
    post:
      operationId: followPrimary
      summary: Make an empty cluster or a deposed primary follow a primary
      requestBody:
        required: true
        content:
          application/json:
            schema: *Link
            example: *otherCluster
      responses: *linkResponses

  /v1/replication/pause:
    parameters: *common
    post: {operationId: pauseReplication, summary: "On the standby, stop applying changes", responses: *linkResponses}

  /v1/replication/resume:
    parameters: *common
    post: {operationId: resumeReplication, summary: "On the standby, continue a paused link", responses: *linkResponses}

  /v1/replication/switchover:
    parameters: *common
    post: {operationId: switchOver, summary: "On the standby, begin to exchange the roles without losing a write", responses: *linkResponses}

  /v1/replication/promote:
    parameters: *common
    post: {operationId: promote, summary: "On the standby, begin to take over from a lost primary", responses: *linkResponses}

  /v1/replication/reclaim:
    parameters: *common
    post: {operationId: reclaim, summary: "On a fenced or deposed primary, take the role back", responses: *linkResponses}

  /v1/replication/witness:
    parameters: *common
    post:
      operationId: enableFailover
      summary: Begin to turn automatic failover on at this cluster
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [cluster_id, endpoints, nodes_authority, token, max_data_loss]
              properties:
                cluster_id: *text
                endpoints: {type: string, description: "The witness's URLs, separated by commas."}
                nodes_authority: *text
                token: {type: string, description: "A token of the witness that can read and write its table `failover`."}
                max_data_loss: {type: string, description: "A duration from 3s to 1h."}
            example:
              cluster_id: 0d5e7a1c3b9f4628a7c4e2f1b0d39586
              endpoints: https://witness.example.com:7101
              nodes_authority: "-----BEGIN CERTIFICATE-----…"
              token: fst1.…
              max_data_loss: 10s
      responses: *linkResponses
    delete: {operationId: disableFailover, summary: Begin to turn automatic failover off at this cluster, responses: *linkResponses}

  /v1/replication/bypass-witness:
    parameters: *common
    post: {operationId: bypassWitness, summary: Turn automatic failover off at this cluster without asking another site, responses: *linkResponses}

  /v1/replication/sequence-margin:
    parameters: *common
    post:
      operationId: setSequenceMargin
      summary: Set how many values each sequence skips when this cluster is promoted
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: object, additionalProperties: false, required: [values], properties: {values: {type: string, pattern: "^[0-9]{1,10}$"}}}
            example: {values: "100000"}
      responses: *linkResponses

  /v1/nodes:
    parameters: *common
    get:
      operationId: listNodes
      summary: List the nodes and their replicas
      responses:
        <<: *errors
        "200":
          description: The nodes and the membership change in progress.
          content:
            application/json:
              schema:
                type: object
                required: [nodes, change]
                properties:
                  nodes: {type: array, items: {$ref: "#/components/schemas/Node"}}
                  change:
                    type: [object, "null"]
                    properties:
                      {state: {enum: [learning, joint, tables]}, voters: {type: array, items: *text}, tables_left: *count, obstacle: *text}

  /v1/nodes/{node}:
    parameters: [{name: node, in: path, required: true, schema: *node, example: n4}, *timeout, *route]
    put:
      operationId: recordNode
      summary: Add a node to the node directory
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [address, incarnation]
              properties: {address: {type: string, description: "HOST:PORT"}, incarnation: {type: string, pattern: "^[0-9a-fA-F]{16}$"}}
            example: {address: "127.0.0.4:7004", incarnation: 0123456789abcdef}
      responses: {<<: *adminErrors, "204": *done}
    delete:
      operationId: forgetNode
      summary: Remove a node without replicas from the node directory
      responses: {<<: *adminErrors, "204": *done}

  /v1/members:
    parameters: *common
    post:
      operationId: changeMembers
      summary: Change which nodes have replicas
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              minProperties: 1
              properties: {add: &nodes {type: string, description: A comma-separated list of nodes.}, remove: *nodes}
            example: {add: n4}
      responses: &changing
        <<: *adminErrors
        "202":
          description: The first step is committed.
          content: {application/json: {schema: {type: object, required: [index], properties: {index: *count}}}}

  /v1/members/change:
    parameters: *common
    delete: {operationId: cancelChange, summary: Cancel the membership change in progress, responses: *changing}

  /v1/recovery:
    parameters: *common
    get:
      operationId: planRecovery
      summary: Show the plan for recovering with the reachable nodes
      responses:
        <<: *errors
        "200": {description: The plan., content: &recovery {application/json: {schema: {$ref: "#/components/schemas/Recovery"}}}}
    post:
      operationId: recover
      summary: Recover from quorum loss; acknowledged writes may be lost
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: object, additionalProperties: false, properties: {lost: *nodes, generation: *text}}
            example: {lost: "n2,n3"}
      responses:
        <<: *adminErrors
        "200": {description: The cluster has reached `generation` already., content: *recovery}
        "202": {description: "The plan, which is now being executed.", content: *recovery}

  /v1/settings:
    parameters: *common
    get:
      operationId: listSettings
      summary: List the cluster settings
      responses:
        <<: *errors
        "200": &settings {description: All cluster settings., content: {application/json: {schema: {$ref: "#/components/schemas/Settings"}}}}

  /v1/settings/{setting}:
    parameters: [{name: setting, in: path, required: true, schema: *text, example: dead-after}, *timeout, *route]
    put:
      operationId: setSetting
      summary: Set a cluster setting on all nodes
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: object, additionalProperties: false, required: [value], properties: {value: *text}}
            example: {value: 10m}
      responses: {<<: *adminErrors, "200": *settings}
    delete:
      operationId: resetSetting
      summary: Return each node to its own configuration, or else to the default
      responses: {<<: *adminErrors, "200": *settings}

  /v1/upgrade:
    parameters: *common
    get:
      operationId: getUpgrade
      summary: Get the cluster version, and the versions that each node supports
      responses:
        <<: *errors
        "200": &upgrade {description: The versions., content: {application/json: {schema: {$ref: "#/components/schemas/Upgrade"}}}}

  /v1/upgrade/finalize:
    parameters: *common
    post:
      operationId: finalizeUpgrade
      summary: Raise the cluster version; the nodes can then no longer be rolled back
      responses: {<<: *adminErrors, "200": *upgrade}

  /v1/join:
    parameters: *common
    post:
      operationId: enrol
      summary: Redeem a join token and register its node
      description: All /v1/join endpoints require a join token, which is valid nowhere else. Every step is safe to retry.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [address, incarnation, public_key, version, time]
              properties:
                name: {type: string, description: Defaults to the next name that has never been used.}
                address: *text
                incarnation: {type: string, pattern: "^[0-9a-fA-F]{16}$"}
                public_key: {type: string, description: "A P-256 SubjectPublicKeyInfo as DER, in base64url."}
                version: {type: string, description: "The node's release. Without the next two fields, it must be the cluster's."}
                oldest_supported_version: *text
                newest_supported_version: *text
                time: {type: string, description: "Seconds since 1970, within 60 s of the receiving node's clock."}
            example: {address: "10.0.0.4:7101", incarnation: 00000000000000ff, public_key: MFkwEwYHKoZIzj0CAQ, version: 1.0.0, time: "1800000000"}
      responses:
        <<: &joinErrors {<<: *adminErrors, "403": *problem}
        "204": {description: The node is in the node directory.}
    get:
      operationId: getJoin
      summary: Get the progress of the joining node
      responses:
        <<: *joinErrors
        "200":
          description: The progress as seen by this node.
          content:
            application/json:
              schema:
                type: object
                required: [cluster, node, address, member, state, peers]
                properties:
                  cluster: *text
                  node: *text
                  address: *text
                  member: {type: [string, "null"]}
                  state: {type: string, enum: [up, down]}
                  peers: {type: object, additionalProperties: *text}
                  inherited: {type: object, additionalProperties: *text}

  /v1/join/certificate:
    parameters: *common
    post:
      operationId: certify
      summary: Issue a certificate for the joining node's registered key
      requestBody: &proof
        required: true
        content:
          application/json:
            schema: {type: object, additionalProperties: false, required: [incarnation], properties: {incarnation: *text}}
            example: {incarnation: 00000000000000ff}
      responses:
        <<: *joinErrors
        "200":
          description: The node certificate and both CAs in PEM format.
          content:
            application/json:
              schema:
                type: object
                required: [certificate, nodes_authority, clients_authority]
                properties: {certificate: *text, nodes_authority: *text, clients_authority: *text, secret_keys: *text}

  /v1/join/member:
    parameters: *common
    post:
      operationId: enter
      summary: Make the joining node a member
      requestBody: *proof
      responses: {<<: *changing, "403": *problem}

  /v1/join/jobs:
    parameters: *common
    post:
      operationId: listJobsWhileJoining
      summary: List the running jobs, so that a joining node can wait for rebalancing
      requestBody: *proof
      responses: {<<: *errors, "200": *running, "403": *problem, "415": *problem}

  /v1/identity:
    get:
      operationId: getCaller
      summary: Describe the caller
      responses:
        <<: *errors
        "200":
          description: The user, and the roles whose privileges it has.
          content:
            application/json:
              schema:
                type: object
                required: [user, superuser, roles]
                properties: {user: *text, superuser: {type: boolean}, roles: {type: array, items: *text}}

  /v1/tokens:
    parameters: [*timeout]
    post:
      operationId: issueToken
      summary: Issue a token
      description: A superuser can issue any token. A user that sends its password can issue its own, for up to 30 days.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                user: {type: string, minLength: 1, maxLength: 63, description: The default is the caller.}
                lifetime_seconds: {type: integer, minimum: 1, maximum: 315360000, default: 86400}
            example: {lifetime_seconds: 3600}
      responses:
        <<: *errors
        "201":
          description: The token, which cannot be retrieved again.
          content:
            application/json:
              schema:
                allOf:
                  - &IssuedToken
                    type: object
                    required: [serial, user, issuer, created, expires]
                    properties: {serial: *text, user: *text, issuer: *text, created: {type: string, format: date-time},
                                 expires: {type: string, format: date-time}}
                  - {type: object, required: [token], properties: {token: *text}}
        "404": *problem
        "409": *problem
        "415": *problem
    get:
      operationId: listTokens
      summary: List the caller's issued tokens, or all of them for a superuser
      responses:
        <<: *errors
        "200":
          description: Those that have not expired, oldest first.
          content:
            application/json:
              schema: {type: object, required: [tokens], properties: {tokens: {type: array, items: *IssuedToken}}}

  /v1/tokens/{serial}:
    parameters: [{name: serial, in: path, required: true, schema: {type: string, minLength: 1}, example: 5f3a9c0e7b1d2846}, *timeout]
    delete:
      operationId: deleteToken
      summary: Revoke a token that the cluster has issued
      responses: {<<: *errors, "204": *done, "404": *problem, "409": *problem}

  /v1/databases/{database}:
    parameters: [{name: database, in: path, required: true, schema: {type: string, minLength: 1}, example: filestore}, *timeout]
    patch:
      operationId: changeDatabase
      summary: Change the number of replicas of a database; requires its owner
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [replicas]
              properties:
                replicas: {type: [integer, "null"], minimum: 1, maximum: 9, description: Null stands for the cluster setting.}
            example: {replicas: 3}
      responses: {<<: *errors, "204": *done, "404": *problem, "409": *problem, "415": *problem}

  /v1/audit:
    parameters: [*timeout]
    get:
      operationId: readAuditLog
      summary: Read the audit log; requires the role fs_audit
      parameters:
        - {name: after, in: query, description: The last sequence number to skip., schema: *count}
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 1000, default: 1000}}
      responses:
        <<: *errors
        "200":
          description: A page of records, and the last record of the log at the same snapshot.
          content:
            application/json:
              schema:
                type: object
                required: [enabled, head, records, next]
                properties:
                  enabled: {type: boolean}
                  head: {type: object, required: [sequence, hash], properties: {sequence: *count, hash: *text}}
                  pruned: {type: object, required: [sequence, hash], properties: {sequence: *count, hash: *text}}
                  records:
                    type: array
                    items: {type: object, required: [sequence, record, hash], properties: {sequence: *count, record: *text, hash: *text}}
                  next: {type: [integer, "null"], description: The value of `after` for the next page.}

  /v1/revocations:
    parameters: *common
    post:
      operationId: revoke
      summary: Revoke a token or a certificate permanently
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [kind, serial]
              properties: {kind: {type: string, enum: [token, certificate]}, serial: {type: string, minLength: 1, maxLength: 128}}
            example: {kind: token, serial: 5f3a}
      responses: {<<: *errors, "204": *done, "415": *problem}

  /v1/certificates:
    get:
      operationId: getCertificates
      summary: Get the certificates that the responding node is using
      responses:
        <<: *errors
        "200":
          description: The certificates in PEM format, and the values that an update needs.
          content:
            application/json:
              schema:
                type: object
                required: [node, certificate, nodes_authority, clients_authority, next_public_key, nonce, reload_error]
                properties: {node: *text, certificate: *text, nodes_authority: *text, clients_authority: *text,
                             next_public_key: *text, nonce: *text, reload_error: {type: [string, "null"]}}
    put:
      operationId: updateCertificates
      summary: Replace the responding node's certificate or CA files; requires a signature of the node CA
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [signature]
              properties: {signature: *text, certificate: *text, nodes_authority: *text, clients_authority: *text}
            example: {signature: MEUCIQ}
      responses: {<<: *errors, "204": *done, "403": *problem, "409": *problem, "415": *problem}

  /v1/diagnostics:
    get:
      operationId: getDiagnostics
      summary: Get the responding node's measurements, for `fscluster doctor`; needs no quorum
      parameters:
        - {name: keys, in: query, description: "Include the keys of busy and locked rows, which are row data.", schema: {type: boolean}}
        - {name: details, in: query, description: Include the settings and the recent log lines., schema: {type: boolean}}
      responses:
        <<: *errors
        "200":
          description: The measurements. API.md describes the members.
          content:
            application/json:
              schema:
                type: object
                required: [node, version, uptime_ms, resident_bytes, state, failure, leader, problems, disk, certificates, members,
                           shards, load, transactions, lock_waits, snapshots, retained_bytes, history]
                properties: {node: *text, version: *text, uptime_ms: *count, resident_bytes: *count,
                             state: {type: string, enum: [up, draining, failed]}, failure: *textOrNull, leader: *textOrNull,
                             problems: &diagnosticLines {type: array, items: *text}, disk: {type: object},
                             certificates: &diagnosticList {type: array, items: {type: object}}, members: *diagnosticList,
                             shards: *diagnosticList, load: {type: object}, transactions: *diagnosticList, lock_waits: *diagnosticList,
                             snapshots: *diagnosticList, retained_bytes: *count, standby: {type: object}, history: *diagnosticList,
                             table_limit: {type: string},
                             readers: *diagnosticList, object_names: *diagnosticList, backlogs: *diagnosticList, usage: *diagnosticList,
                             most_sessions: {type: object}, failing_subscriptions: *diagnosticList, contained_traps: *diagnosticList,
                             most_sql_memory: {type: object}, stalls: *diagnosticList, failing_expiry: *diagnosticList, stuck_leases: *diagnosticList,
                             troubled_rewrites: *diagnosticList,
                             apply_delays: *diagnosticList, wrong_clock: {type: object}, evicted_tables: *diagnosticList,
                             lost_consumers: *diagnosticList, failed_backups: *diagnosticList, failing_logins: *diagnosticList,
                             keys: {type: object, properties: {rows: *diagnosticLines, lock_waits: *diagnosticLines}},
                             settings: *text, log: *diagnosticLines}

  /v1/warnings:
    get:
      operationId: listWarnings
      summary: List what blocks writers, holds back garbage collection or nears a limit; needs no quorum
      parameters:
        - {name: snapshot_age, in: query, description: The age in seconds from which a snapshot is reported.,
           schema: {type: integer, format: int64, minimum: 1, maximum: 4294967295, default: 600}}
      responses:
        <<: *errors
        "200":
          description: The warnings of the whole cluster, and the nodes that did not report.
          content:
            application/json:
              schema:
                type: object
                required: [warnings, missing]
                properties:
                  missing: *diagnosticLines
                  history_seconds: {type: integer, format: int64, minimum: 0, description: How far back all tables can be read.}
                  evicted_tables:
                    type: array
                    description: The roles and databases some of whose dropped or replaced tables a limit has removed early.
                    items: {type: object, properties: {user: *text, database: *text}}
                  warnings:
                    type: array
                    items:
                      type: object
                      required: [kind, severity, nodes, cause, remedy]
                      properties: {kind: *text, severity: *text, nodes: *diagnosticLines, cause: *text, remedy: *text, table: *text}

  /v1/clock/confirm:
    post:
      operationId: confirmClock
      summary: Accept the time to which the clock of a cluster's only node has jumped
      responses:
        <<: *errors
        "200":
          description: The size of the confirmed jump, which is 0 if there was none.
          content:
            application/json:
              schema:
                type: object
                required: [node, confirmed_ms]
                properties: {node: *text, confirmed_ms: *count}

  /v1/profile:
    post:
      operationId: profileNode
      summary: Sample the stacks of the responding node's threads
      parameters:
        - {name: seconds, in: query, schema: {type: integer, minimum: 1, maximum: 60, default: 10}}
      responses:
        <<: *errors
        "200":
          description: The stacks. Their frames are indexes into `functions`, outermost first.
          content:
            application/json:
              schema:
                type: object
                required: [node, seconds, frequency, dropped_samples, functions, stacks]
                properties:
                  node: *text
                  seconds: *count
                  frequency: *count
                  dropped_samples: *count
                  functions: *diagnosticLines
                  stacks:
                    type: array
                    items: {type: object, required: [samples, frames], properties: {samples: *count, frames: {type: array, items: *count}}}
        "409": *problem

  /v1/encryption:
    get:
      operationId: getEncryption
      summary: Get the state of the responding node's encryption at rest
      responses:
        <<: *errors
        "200": &encryption
          description: The data keys, and the progress of re-encryption.
          content:
            application/json:
              schema:
                type: object
                required: [node, enabled, key, key_created, old_keys, has_plaintext, progress, stage, waiting_for]
                properties: {node: *text, enabled: {type: boolean}, key: {type: [string, "null"]},
                             key_created: {type: [string, "null"]}, old_keys: {type: integer, minimum: 0},
                             has_plaintext: {type: boolean}, progress: {type: number, minimum: 0, maximum: 1},
                             stage: {type: [string, "null"]}, waiting_for: {type: [string, "null"]}}

  /v1/encryption/rotate:
    post:
      operationId: rotateKeys
      summary: Make the responding node reload its master keys, switch to a new data key and re-encrypt its data
      responses: {<<: *errors, "200": *encryption, "409": *problem}

  /v1/faults:
    put:
      operationId: injectFaults
      summary: "Inject faults for tests; requires the setting `faults: on`"
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              minProperties: 1
              properties: {disk_delay: *text, disk_error: &switch {type: string, enum: ["on", "off"]}, disk_full: *switch,
                           network_delay: *text, drop_from: *nodes, clock_ahead: *text, datacenter_delay: *text, datacenter_cut: *switch,
                           page_read_delay: *text, loop_spin: *text, loop_sleep: *text,
                           trap: *text, trap_kind: *text, trap_user: *text, trap_task: *text, trap_after: *text}
            example: {disk_delay: 100ms}
      responses: {<<: *errors, "204": *done, "403": *problem, "415": *problem}

  /v1/openapi.json:
    get:
      operationId: describeAPI
      summary: Get this OpenAPI description
      responses: {<<: *errors, "200": {description: OpenAPI 3.1., content: {application/json: {schema: {type: object}}}}}

  /healthz:
    get:
      operationId: alive
      summary: Liveness probe
      security: []
      responses:
        <<: &probe {"200": {description: Text., content: {text/plain: {schema: *text}}}, "400": *problem}
        "503": *problem
  /readyz:
    get: {operationId: ready, summary: Readiness probe, security: [], responses: {<<: *probe, "503": *problem}}
  /leaderz:
    get:
      operationId: leads
      summary: Succeeds on the ready node that leads a database
      security: []
      parameters: [{name: database, in: query, description: The default is filestore., schema: *text}]
      responses: {<<: *probe, "400": *problem, "503": *problem}
  /metrics:
    get: {operationId: metrics, summary: Metrics for Prometheus, security: [], responses: {<<: *probe, "503": *problem}}
