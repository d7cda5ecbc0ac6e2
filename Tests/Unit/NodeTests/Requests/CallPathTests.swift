import FSAPI
import FSPrimitives
import FSSchema
import Testing

@testable import FSTables

/// `typed` and `indexed` are typed storage, and a fence covers the writes to `indexed`. `other` is not the name of any storage.
@Suite struct CallPathTests {
  private func get(_ table: String) -> Operation { .get(RowPath(table: table, key: Array("1".utf8)), columns: nil) }
  private func put(_ table: String) -> Operation {
    .put(RowPath(table: table, key: Array("1".utf8)), body: Array("{}".utf8), .none)
  }

  private func makeCatalog() -> Catalog {
    func description(_ name: String) -> TableDescription {
      TableDescription(id: TableID(0), name: name, columns: [Column(id: 1, name: "k", type: .int64)], primaryKey: [1])
    }
    let marker = FenceMarker(.writes, on: "indexed", nonce: "1").description(inGroup: "g")
    let descriptions = ["typed", "indexed", KeyValueTable.catalogName].map(description) + [marker]
    var catalog = Catalog()
    catalog.clusterVersion = .third
    let voter = InitialPlacement.InitialVoter(node: NodeID(1), incarnation: Incarnation(1))
    for var description in descriptions {
      description.id = catalog.nextTable
      description.colocation = nil
      catalog.add(Table(description), InitialPlacement(table: description.id, initialVoters: [voter]))
    }
    return catalog
  }

  @Test func theServerOffersSimpleCallsOnOtherTablesToTheDirectPath() {
    let ada = TableScope(user: "ada")
    let table: [(operation: Operation, isAdministrator: Bool, refusal: CallPath.DirectRefusal?)] = [
      (get("other"), true, nil),
      (.scoped(ada, get("other")), false, nil),
      (.scoped(TableScope(schema: "s"), get("typed")), true, nil),
      (get("typed"), true, .isServedByNode),
      (get("other"), false, .lacksUser),
      (.scoped(TableScope(schema: "s"), get("other")), false, .lacksUser),
      (.scoped(TableScope(database: "d", user: "ada"), get("other")), false, .otherScope),
      (.scoped(.storage, get("other")), true, .otherScope),
      (.listTables, true, .operation),
      (.scoped(ada, .listTables), false, .operation),
    ]
    for (number, row) in table.enumerated() {
      var request = Request(id: RequestID(1), deadline: .never, operation: row.operation)
      func refusal() -> CallPath.DirectRefusal? {
        CallPath.refusalOfDirect(for: request, isAdministrator: row.isAdministrator) { operation in
          if case .get(let path, _) = operation { path.table } else { nil }
        } isServedByNode: { name in
          name == "typed"
        }
      }
      #expect(refusal() == row.refusal, "row \(number)")
      request.trace = RequestTrace(parent: SpanContext(traceHigh: 1, traceLow: 2, span: 3), receivedAt: .zero)
      let expected = row.refusal ?? .isTraced
      #expect(refusal() == expected, "row \(number)")
    }
  }

  @Test func theNodeServesTypedStorageThatNoFenceCovers() {
    let catalog = makeCatalog()
    var indexScan = ScanQuery(table: "typed")
    indexScan.index = "i"
    let table: [(operation: Operation, refusal: CallPath.NodeRefusal?)] = [
      (get("typed"), nil),
      (put("typed"), nil),
      (get("indexed"), nil),
      (.describeTable("unknown"), .unknownTable),
      (.scoped(.storage, get("other")), nil),
      (put("indexed"), .behindFence),
      (.describeTable("indexed"), .behindFence),
      (get("other"), .unknownTable),
      (.follower(get("other")), .unknownTable),
      (.scoped(TableScope(user: "ada"), get("typed")), .scope),
      (.scan(indexScan), .operation),
      (.listTables, .definitions),
      (.dropTable("typed"), .definitions),
      (.feed(.open(FeedOptions(table: "typed"))), .feedNeedsDescriptors),
      (.feed(.open(FeedOptions())), .feedNeedsDescriptors),
    ]
    for (number, row) in table.enumerated() {
      #expect(CallPath.refusalOfNode(for: row.operation, in: catalog) == row.refusal, "row \(number)")
    }
  }

  @Test func aLaneThatLacksTheCatalogLeavesADropToASession() {
    #expect(CallPath.refusalOfNode(for: .dropTable("typed"), in: Catalog()) == .definitions)
  }

  @Test func onlySomeFailuresOfTheNodeLeadToASession() {
    func batch(_ kind: String) -> Operation {
      .batch(body: Array(#"{"operations":[{"op":"\#(kind)","table":"typed"}]}"#.utf8))
    }
    var replayed = Reply(Problem(.tableNotFound, ""))
    replayed.isReplayed = true
    let table: [(reply: Reply, operation: Operation, refusal: CallPath.NodeRefusal?)] = [
      (Reply(outcome: .done), put("typed"), nil),
      (Reply(Problem(.rowNotFound, "")), get("typed"), nil),
      (Reply(.behindFence(nothingWas: "read")), get("typed"), .unknownTable),
      (replayed, put("typed"), nil),
      (Reply(Problem(.invalidArgument, "")), batch("put"), nil),
      (Reply(Problem(.invalidArgument, "")), batch("increment"), .operation),
    ]
    for (number, row) in table.enumerated() {
      #expect(CallPath.refusalOfNode(after: row.reply, to: row.operation) == row.refusal, "row \(number)")
    }
  }

  @Test func aSessionReturnsACallThatNeedsNoFence() {
    let table: [(marked: FenceLevel, required: FenceLevel, onlyReads: Bool, wasRefused: Bool, returns: Bool)] = [
      (.open, .open, false, false, true),
      (.writes, .writes, true, false, true),
      (.writes, .writes, false, false, false),
      (.open, .all, true, false, false),
      (.all, .open, true, false, false),
      (.open, .open, true, true, false),
    ]
    for (number, row) in table.enumerated() {
      let refusal = CallPath.refusalOfNode(
        behind: row.marked, required: row.required, onlyReads: row.onlyReads, wasRefused: row.wasRefused)
      #expect((refusal == nil) == row.returns, "row \(number)")
    }
  }
}
