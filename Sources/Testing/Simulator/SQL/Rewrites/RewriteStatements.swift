import FSSQLTypes

/// The tables of `RewriteWorkload`, and random changes of their rows. The statements are valid for every type and key that a job chooses.
struct RewriteStatements {
  struct Change {
    let table: String
    /// Without its RETURNING clause.
    let text: String
    var isDeletion = false
    /// The violations of constraints that the statement can cause.
    var rejections: [SQLState] = []
  }

  private unowned let clients: SQLClients
  private let model: RewriteModel

  static let parent = "wares"
  static let child = "ware_tags"
  static let tables = [parent, child]
  static let receipts = "ware_receipts"
  static let publication = "warehouse"
  static let tenantCount: UInt64 = 4
  static let amountCount: UInt64 = 8
  private static let idCount: UInt64 = 12
  /// Only the wares with smaller ids are referred to, so that most deletions succeed.
  private static let referencedIDCount: UInt64 = 2

  /// `previous` is the `writer` of the version that an update has replaced. The `link` of a ware is its `origin`, with either sign.
  private static let definitions = """
    origin integer not null, writer integer not null, previous integer, tenant integer not null, id integer not null,
    amount integer not null, link integer, body text
    """

  static let schema = """
    create table \(parent) (\(definitions), primary key (tenant, id), unique (tenant, link));
    create table \(child) (\(definitions), primary key (tenant, origin), unique (tenant, id),
      foreign key (tenant, link) references \(parent) (tenant, id));
    create table \(receipts) (number integer primary key);
    create index on \(parent) (amount);
    alter table \(parent) replica identity full;
    alter table \(child) replica identity full;
    create publication \(publication) for table \(parent), \(child), \(receipts)
    """

  /// The last one says whether the large value is intact.
  static let columns =
    "origin, writer, previous, tenant::integer, id::integer, amount::integer, link::integer, body = \(body(for: "amount::integer"))"

  init(_ clients: SQLClients, model: RewriteModel) {
    self.clients = clients
    self.model = model
  }

  private func below(_ limit: UInt64) -> UInt64 { clients.random.below(limit) }

  /// Half of the values are stored in chunks.
  private static func body(for amount: String) -> String {
    "repeat(md5((\(amount))::text), \(amount) % 2 * (\(amount) + 8))"
  }

  /// Inserts every row that is missing.
  func filling(_ table: String) -> Change {
    let keys = (0..<Self.tenantCount).flatMap { tenant in (0..<Self.idCount).map { (tenant: tenant, id: $0) } }
    return Change(table: table, text: insertion(of: keys, into: table, link: nil) + " on conflict do nothing")
  }

  /// Returns one statement, or a deletion and the load that replaces its rows.
  func someChanges() -> [Change] {
    let table = below(3) == 0 ? Self.child : Self.parent
    let tenant = below(Self.tenantCount)
    let id = below(Self.idCount)
    let row = "tenant = \(tenant) and id = \(id)"
    let link = table == Self.child && below(2) == 0 ? below(Self.referencedIDCount) : nil
    let linking: [SQLState] = link == nil ? [] : [.foreignKeyViolation]
    let unlinking: [SQLState] = table == Self.parent ? [.foreignKeyViolation] : []
    func update(_ assignments: String, where condition: String, _ rejections: [SQLState] = []) -> [Change] {
      let text = "update \(table) set previous = writer, writer = \(model.nextStatement()), \(assignments)"
      return [Change(table: table, text: "\(text) where \(condition)", rejections: rejections)]
    }
    func deletion(where condition: String) -> Change {
      Change(table: table, text: "delete from \(table) where \(condition)", isDeletion: true, rejections: unlinking)
    }
    let amount = below(Self.amountCount)
    let newAmount = "amount = \(amount), body = \(Self.body(for: "\(amount)"))"
    switch below(16) {
    case 0..<5:
      let action = """
         on conflict (tenant, id) do update
        set previous = \(table).writer, writer = excluded.writer, amount = excluded.amount, body = excluded.body
        """
      let text = insertion(of: [(tenant, id)], into: table, link: link) + action
      return [Change(table: table, text: text, rejections: linking)]
    case 5, 6: return update(newAmount, where: row)
    case 7: return update(newAmount, where: "amount = \(below(Self.amountCount))")
    case 8, 9:
      // The large values stay as they are.
      let value = table == Self.parent ? "-link" : link.map { String($0) } ?? "null"
      return update("link = \(value)", where: below(3) == 0 ? "id = \(id)" : row, linking)
    case 10, 11:
      let key = below(2) == 0 ? "id = \(below(Self.idCount))" : "tenant = \(below(Self.tenantCount))"
      return update(key, where: row, [.uniqueViolation, .foreignKeyViolation])
    case 12, 13: return [deletion(where: row)]
    case 14: return [deletion(where: "tenant = \(tenant) and id between \(id) and \(id + 2)")]
    default:
      let first = max(id / 2, Self.referencedIDCount)
      let keys = (first..<first + 6).map { (tenant: tenant, id: $0) }
      let load = Change(table: table, text: insertion(of: keys, into: table, link: nil), rejections: [.uniqueViolation])
      return [deletion(where: "tenant = \(tenant) and id between \(first) and \(first + 5)"), load]
    }
  }

  /// `link` is for the rows of the child.
  private func insertion(of keys: [(tenant: UInt64, id: UInt64)], into table: String, link: UInt64?) -> String {
    let writer = model.nextStatement()
    var rows: [String] = []
    for (position, key) in keys.enumerated() {
      let origin = 100 * writer + position
      let amount = below(Self.amountCount)
      let link = table == Self.parent ? String(origin) : link.map { String($0) } ?? "null"
      let body = Self.body(for: "\(amount)")
      rows.append("(\(origin), \(writer), null, \(key.tenant), \(key.id), \(amount), \(link), \(body))")
    }
    return "insert into \(table) values \(rows.joined(separator: ", "))"
  }
}
