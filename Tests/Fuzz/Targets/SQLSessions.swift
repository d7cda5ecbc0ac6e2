import FSEncoding
import FSPGWire
import FSPrimitives
import FSSQLTypes
import FSSchema

@testable import FSTables
@testable import TestSQL

extension FuzzTarget {
  /// A statement's memory is bounded by the node's budget, and single values by their own limits.
  private static let sessionMemory = MemoryBound(base: 1 << 30, perInputByte: 0)

  /// The text of a simple query.
  static let sqlText = FuzzTarget("sql-text", inputBytesMax: 1024, memory: sessionMemory) { input in
    runSession(Message("Q", input.bytes + [0]).bytes)
  }

  /// The body of a PL/pgSQL function, which is parsed and then called.
  static let plpgsqlBody = FuzzTarget("plpgsql-body", inputBytesMax: 1024, memory: sessionMemory) { input in
    let head = utf8("create function f(n integer) returns setof t language plpgsql as $body$")
    let tail = utf8("$body$; select * from f(3)")
    // RAISE can give an error any code.
    let canRaise = input.bytes.map(\.lowercased).find(utf8("raise")) != nil
    runSession(Message("Q", head, input.bytes, tail, [0]).bytes, allowsInternalErrors: canRaise)
  }

  /// The bytes that a client sends after it has logged in.
  static let postgresProtocol = FuzzTarget("postgres-protocol", inputBytesMax: 1024, memory: sessionMemory) {
    let sessions: [[Message]] = [
      [
        .parse("select $1::int4[], $2::numeric"), .bind([utf8("{1}"), utf8("1.5")]), Message("D", utf8("P"), [0]),
        .execute(), .sync,
      ],
      [
        .parse("select a from t where a > $1", name: "s"), .bind([.int32(0)], statement: "s", isBinary: true),
        .execute(rows: 1), .sync,
      ],
      [
        .query("copy t (a, b) from stdin (format csv)"), .copyData("7,\"x\"\n"), .copyDone,
        Message("C", utf8("S"), [0]), Message("H"),
      ],
      [
        .query("alter table t alter b set default 'd'"),
        .query("copy t (a, b, c) from stdin (on_error ignore, reject_limit 2, log_verbosity verbose, default 'D')"),
        .copyData("7\tD\t1_0\nx\t\\N\n"), .copyDone,
      ],
    ]
    return (sessions + specialValueSessions).map { $0.flatMap(\.bytes) }
  } run: {
    runSession($0.bytes)
  }

  /// Each passes the binary form of a special-purpose type, and parses its text again.
  private static var specialValueSessions: [[Message]] {
    let word: [UInt8] = [0, 0, 0, 1, 2, 3, 4, 5]
    let values: [(type: String, bytes: [UInt8])] = [
      ("inet", [2, 8, 0, 4, 10, 0, 0, 1]), ("cidr", [3, 128, 1, 16] + word + word), ("macaddr", [1, 2, 3, 4, 5, 6]),
      ("macaddr8", word), ("money", word), ("pg_lsn", word), ("timetz", word + [0, 0, 14, 16]),
      ("varbit", [0, 0, 0, 9, 0xA5, 0x80]), ("jsonpath", utf8("\u{1}$.a[0 to last] ? (@ > -1)")),
      ("tid", [0, 0, 0, 1, 0, 2]), ("xid", [255, 0, 0, 1]), ("cid", [0, 0, 0, 1]), ("xid8", word),
      ("pg_snapshot", [0, 0, 0, 0] + word + word), ("txid_snapshot", [0, 0, 0, 0] + word + word),
      ("int4range", [18, 0, 0, 0, 4, 0, 0, 0, 7]),
      ("datemultirange", [0, 0, 0, 1, 0, 0, 0, 9, 12, 0, 0, 0, 4, 0, 0, 0, 7]),
      ("hstore", [0, 0, 0, 1, 0, 0, 0, 1, 0x61, 0, 0, 0, 1, 0x62]),
      ("ltree", utf8("\u{1}a.b")), ("lquery", utf8("\u{1}a.*{1,2}.!b@")), ("ltxtquery", utf8("\u{1}a & !b*")),
      ("point", word + word), ("polygon", [0, 0, 0, 1] + word + word), ("cube", [0, 0, 0, 1] + word + word),
      ("vector", [0, 2, 0, 0] + word), ("halfvec", [0, 4, 0, 0] + word),
      ("sparsevec", [0, 0, 0, 2, 0, 0, 0, 1, 0, 0, 0, 0] + word),
    ]
    let providers = [
      "hstore": "hstore", "ltree": "ltree", "lquery": "ltree", "ltxtquery": "ltree", "vector": "vector",
      "halfvec": "vector", "sparsevec": "vector", "cube": "cube",
    ]
    return values.map { (type: String, bytes: [UInt8]) -> [Message] in
      let setup: [Message] = providers[type].map { [.query("create extension \($0)")] } ?? []
      return setup + [.parse("select $1::\(type)::text::\(type)"), .bind([bytes], isBinary: true), .execute(), .sync]
    }
  }

  private static func runSession(_ bytes: [UInt8], allowsInternalErrors: Bool = false) {
    let node = MemoryNode(memoryBytes: 8 << 20)
    node.checksMax = 2_000
    let schema =
      "create table t (a integer primary key, b text, c numeric, d jsonb); insert into t values (1, 'x', 1.5, '[1]'), (2, null, 2, '{}')"
    for response in node.exchange(bytes: Message.query(schema).bytes + bytes).joined() where !allowsInternalErrors {
      require(response.type != "E" || !response.text.hasPrefix("ERROR XX"), "no input causes an internal error")
    }
    require(node.engine.reservedBytes == 0, "a session returns its memory")
  }

  /// The bytes that a client sends first.
  static let postgresHandshake = FuzzTarget("postgres-handshake", memory: MemoryBound(base: 64 << 10, perInputByte: 64))
  {
    [
      .int32(8) + .int32(80_877_103),
      .int32(16) + .int32(3 << 16) + .string("user") + .string("u") + [0] + Message("p", .string("x")).bytes,
    ]
  } run: { input in
    var handshake = Handshake()
    handshake.receive(input.bytes)
    for _ in 0...input.bytes.count { guard (try? handshake.nextEvent()) != nil else { return } }
    require(false, "each event consumes input")
  }

  /// A scan program, and then the values of stored rows, each with its length.
  static let scanProgram = FuzzTarget("scan-program", memory: MemoryBound(base: 1 << 20, perInputByte: 1 << 10)) {
    let columns = [ScanProgram.Encoding.integer, .decimal, .padded].enumerated().map {
      ScanProgram.Column(id: UInt16($0 + 1), missing: ScanProgram.Value($1, cell: nil))
    }
    var (program, writer) = (ScanProgram(.rows, columns: columns), ByteWriter())
    program.instructions = [.init(.multiply, 0, 1), .init(.less, 0, 3), .init(.require, 4, 4)]
    program.grouping = ScanProgram.Grouping(keys: [2], aggregates: [.init(.sum, of: 3), .init(.min, of: 0)])
    program.encode(into: &writer)
    writer.writeSized([1, 3, 1, 1, 5, 2, 3, 0xFF, 1, 25, 3, 1, 0x61])
    // A dense embedding, a sparse one and a bit string, each both as the query and in a row.
    let cells: [[UInt8]] = [[2, 0, 0x3C], [3, 2, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0x80, 0x3F], [0, 0, 0, 1, 0x80]]
    let searches: [[UInt8]] = cells.map { cell in
      var search = ByteWriter()
      ScanProgram(.rows, columns: columns).keeping(
        1, .keepLeast, of: 0, by: cell[0] == 0 ? .jaccard : .cosine, from: cell)?.encode(into: &search)
      let row: [UInt8] = [1, 3, 1, UInt8(cell.count)] + cell
      for _ in 0..<2 { search.writeSized(row) }
      return search.bytes
    }
    // Each instruction for documents, on a row with {"a": [7]}.
    var reading = ScanProgram(
      .rows, columns: [ScanProgram.Column(id: 1, missing: ScanProgram.Value(.opaque, cell: nil))])
    reading.constants = [.init(.bytes, cell: [0x61]), .init(.integer, cell: [0]), .init(.opaque, cell: [2, 2, 0x37])]
    reading.instructions = [
      .init(.member, 0, 1), .init(.step, 0, 1), .init(.element, 4, 2), .init(.text, 6, 6), .init(.literal, 6, 6),
      .init(.hasKey, 0, 1), .init(.contains, 5, 3), .init(.parseInteger, 7, 7), .init(.parseDecimal, 8, 8),
      .init(.require, 10, 10), .init(.parseBoolean, 7, 7), .init(.require, 14, 14),
    ]
    var documents = ByteWriter()
    reading.encode(into: &documents)
    documents.writeSized([1, 1, 1, 11, 2, 5, 0x61, 4, 2, 0x37, 3, 1, 2, 7, 2])
    return [writer.bytes, documents.bytes] + searches
  } run: { input in
    input.bytes.withBytes { bytes in
      var reader = ByteReader(bytes)
      guard let program = try? ScanProgram(from: &reader) else { return }
      let table = Table(KeyValueTable.description(name: "t", group: "g"))
      guard let cells = CellLocator(program.source, columns: program.columns, in: table) else { return }
      let block = RowBlock(keepsKeys: true)
      let key = StateKey.rowPrefix(table.id) + table.key([.bytes([7])])
      while let value = try? reader.readSized(limit: bytes.count) {
        withBytes(key, KeyValueTable.row(Array(value))) { block.append(key: $0, row: $1) }
      }
      let runner = ScanRunner(program, cells: cells, limit: 10, seed: 0)
      _ = runner.add(block, from: 0)
      let result = runner.takeResult()
      var writer = ByteWriter()
      result.encode(into: &writer)
      let decoded = try? decode(writer.bytes) { (reader) throws(DecodeError) in try ScanResult(from: &reader) }
      require(decoded == result, "a result survives a round trip")
      require(cells.locate(result, in: block), "the rows of a result can be located")
    }
  }
}
