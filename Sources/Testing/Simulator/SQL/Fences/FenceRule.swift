/// A schema change that the node's own path would not obey.
enum FenceRule: Equatable {
  case index
  /// Rejects every third write from this number on.
  case check(firstWrite: Int)
  /// Copies `v` to `stamp`.
  case trigger
  /// Hides the rows with odd keys from `restrictedRole`.
  case policy
  case rename

  static let restrictedRole = "restricted"
  static let triggerFunction = """
    create or replace function stamp() returns trigger language plpgsql as $$ begin new.stamp := new.v; return new; end $$
    """

  func rejects(write number: Int) -> Bool {
    if case .check(let first) = self { number >= first && number % 3 == 0 } else { false }
  }

  func hides(key: Int) -> Bool { self == .policy && key % 2 == 1 }

  func addition(to table: FencedTable, concurrently: Bool = false) -> String {
    let name = table.name
    return switch self {
    case .index: "create index \(concurrently ? "concurrently " : "")\(name)_tag on \(name) (tag)"
    case .check(let first): "alter table \(name) add constraint thirds check (v < \(first) or v % 3 <> 0)"
    case .trigger: "create trigger stamp before insert or update on \(name) for each row execute function stamp()"
    case .policy: "create policy evens on \(name) using (k % 2 = 0); alter table \(name) enable row level security"
    case .rename: "alter table \(name) rename to \(table.otherName)"
    }
  }

  /// The statement also succeeds if the table does not have the rule.
  func removal(from table: FencedTable) -> String {
    let name = table.name
    return switch self {
    case .index: "drop index if exists \(name)_tag"
    case .check: "alter table \(name) drop constraint if exists thirds"
    case .trigger: "drop trigger if exists stamp on \(name)"
    case .policy: "drop policy if exists evens on \(name); alter table \(name) disable row level security"
    case .rename: "alter table if exists \(table.otherName) rename to \(name)"
    }
  }
}
