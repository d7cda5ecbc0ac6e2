import FileStoreClient

/// Eight tasks transfer money between accounts, and the total stays constant. The program finds its cluster through
/// FS_ENDPOINTS, FS_CA and FS_TOKEN, and leaves the table `example_accounts` in place.
@main
struct Bank {
  struct Account: Codable {
    var owner: String
    var cents: Int
  }

  static let owners = ["ada", "barbara", "edsger", "leslie"]
  static let schema = FileStore.Schema(
    "example_accounts", columns: [.init("owner", .text), .init("cents", .int64)], primaryKey: ["owner"])

  let accounts: FileStore.Table<Account>

  static func main() async throws {
    let store = try await FileStore(.fromEnvironment())
    try await store.createTable(schema, ifAbsent: true)
    try await Bank(accounts: store.table(schema.name)).run()
    await store.close()
  }

  func run() async throws {
    try await accounts.batch(Self.owners.map { .put($0, Account(owner: $0, cents: 1000)) })
    try await withThrowingDiscardingTaskGroup { group in
      for _ in 0..<8 {
        let pair = Self.owners.shuffled()
        group.addTask { try await transfer(.random(in: 1...300), from: pair[0], to: pair[1]) }
      }
    }
    var total = 0
    for try await account in accounts.scan() {
      print(account.owner, account.cents)
      total += account.cents
    }
    print("total", total)
  }

  /// Updates both accounts atomically, and retries if either has changed since it was read. The client library handles
  /// lost responses and leader changes.
  func transfer(_ cents: Int, from payer: String, to payee: String) async throws {
    while let from = try await accounts.get(payer), let to = try await accounts.get(payee), from.row.cents >= cents {
      do {
        try await accounts.batch([
          .patch(payer, ["cents": from.row.cents - cents], if: .version(from.version)),
          .patch(payee, ["cents": to.row.cents + cents], if: .version(to.version)),
        ])
        return
      } catch .conditionFailed {
        continue
      }
    }
  }
}
