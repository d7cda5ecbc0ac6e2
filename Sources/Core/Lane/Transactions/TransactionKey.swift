import FSTables

/// A transaction's ID as the key of a dictionary. Only its timestamp is hashed, which is unique and costs half as much.
struct TransactionKey: Hashable {
  let id: TransactionID

  init(_ id: TransactionID) { self.id = id }

  func hash(into hasher: inout Hasher) { hasher.combine(id.begin.rawValue) }
}
