import FSTransport
import Foundation

/// The requests with which FileStore's clients add one to a counter. An item is a client's number.
final class FileStoreIncrement: Call {
  enum Step {
    case begin, get, commit
    /// Writes the row in the table with this index.
    case put(table: Int)
  }

  enum Method {
    /// A serializable transaction, which is retried after a serialization failure.
    case serializable
    /// A read and a write with `if-match`, which are retried if the condition fails.
    case conditional
    /// A read-committed transaction that locks the row when it reads it.
    case locking
    /// A write of a new row with the value 1, outside a transaction.
    case insert
    /// A transaction that writes a new row with the value 1 to each of two tables.
    case twoShardInsert

    var steps: [Step] {
      switch self {
      case .serializable, .locking, .conditional: [.get, .put(table: 0)]
      case .insert: [.put(table: 0)]
      case .twoShardInsert: [.begin, .put(table: 0), .put(table: 1), .commit]
      }
    }

    /// The `fs-transaction` with which the read begins a transaction. The write then commits it.
    var beginning: String? {
      switch self {
      case .serializable: "begin; isolation=serializable"
      case .locking: "begin; isolation=read-committed"
      case .conditional, .insert, .twoShardInsert: nil
      }
    }
  }

  private struct ClientState {
    /// The row to increment, or nil between two increments. A retry uses the same row.
    var row: UInt64?
    /// The index of the current step.
    var step = 0
    var transaction: String?
    var etag: String?
    var counter: UInt64 = 0
  }

  private static let transactionIDBytes = 32

  private let place: FileStoreTarget
  private let method: Method
  private let steps: [Step]
  private let readPath: KeyTemplate
  private let writePaths: [KeyTemplate]
  private let path = OutputBuffer()
  private let body = OutputBuffer()
  private var rows: Items
  private var clients: [ClientState]

  /// - Parameter tables: The tables that `method` writes. All requests go to the endpoint of the first.
  init(_ method: Method, tables: [FileStoreTarget], rows: Items, clients: Int) {
    self.method = method
    self.rows = rows
    self.clients = Array(repeating: ClientState(), count: clients)
    steps = method.steps
    place = tables[0]
    readPath = KeyTemplate { "/v1/tables/\(tables[0].table)/rows/\($0)?columns=value" }
    writePaths = tables.map(\.rowPath)
  }

  func make(_ item: UInt64, into head: HeaderBlock) -> UnsafeRawBufferPointer {
    let row = clients[Int(item)].row ?? rows.next()
    clients[Int(item)].row = row
    let client = clients[Int(item)]
    body.removeAll()
    switch steps[client.step] {
    case .begin:
      place.begin(head, .post, ("/v1/transactions" as StaticString).bytes)
      body.append(#"{"isolation":"serializable"}"#)
    case .get:
      place.begin(head, .get, readPath.bytes(for: row))
      if let beginning = method.beginning { head.add("fs-transaction", beginning) }
      if method == .locking { head.add("fs-lock", "update") }
    case .put(let table):
      place.begin(head, .put, writePaths[table].bytes(for: row))
      if let transaction = client.transaction {
        head.add("fs-transaction", method.beginning == nil ? transaction : transaction + "; commit")
      }
      if let etag = client.etag { head.add("if-match", etag) }
      body.append(text: #"{"value":\#(client.counter + 1)}"#)
    case .commit:
      guard let transaction = client.transaction else { preconditionFailure("a commit follows a begin") }
      path.removeAll()
      path.append(text: "/v1/transactions/\(transaction)/commit")
      place.begin(head, .post, path.bytes)
    }
    if !body.isEmpty { head.add("content-type", "application/json") }
    return body.bytes
  }

  func check(_ response: ResponseView, to item: UInt64) throws(UnexpectedResponse) {
    var client = clients[Int(item)]
    guard response.status == 200 || response.status == 201 else {
      guard isRetryable(response) else { throw response.fault() }
      clients[Int(item)] = ClientState(row: client.row)
      return
    }
    switch steps[client.step] {
    case .begin:
      guard let location = response.header("location") else { throw UnexpectedResponse("missing location header") }
      client.transaction = String(decoding: location.suffix(Self.transactionIDBytes), as: UTF8.self)
    case .get:
      client.counter = try response.body.counter()
      if method.beginning != nil {
        guard let id = response.header("fs-transaction") else {
          throw UnexpectedResponse("missing fs-transaction header")
        }
        client.transaction = String(decoding: id, as: UTF8.self)
        break
      }
      guard let etag = response.header("etag") else { throw UnexpectedResponse("missing etag header") }
      client.etag = String(decoding: etag, as: UTF8.self)
    case .put, .commit: break
    }
    client.step += 1
    clients[Int(item)] = client.step < steps.count ? client : ClientState()
  }

  func continues(_ item: UInt64) -> Bool { clients[Int(item)].row != nil }

  private func isRetryable(_ response: ResponseView) -> Bool {
    switch method {
    case .serializable: String(decoding: response.body, as: UTF8.self).contains(#""code":"serialization-failure""#)
    case .conditional: response.status == 412
    case .locking, .insert, .twoShardInsert: false
    }
  }
}
