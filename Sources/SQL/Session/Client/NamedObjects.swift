import FSSchema

/// A session's prepared statements or portals. The empty name is that of the unnamed one, which most clients use all the time.
struct NamedObjects<Object: AnyObject> {
  private(set) var unnamed: Object?
  /// Iterated only in sorted order, or where the order does not matter.
  private var named: [Name: Object] = [:]

  var hasNamed: Bool { !named.isEmpty }
  func hasOther(than object: Object?) -> Bool { hasNamed || unnamed != nil && unnamed !== object }
  var byName: [(key: String, value: Object)] { named.sorted { $0.key < $1.key }.map { ($0.key.text, $0.value) } }
  /// Sorted by name.
  var all: [Object] { (unnamed.map { [$0] } ?? []) + byName.map(\.value) }

  subscript(name: String) -> Object? {
    get { name.isEmpty ? unnamed : named[Name(name)] }
    set { if name.isEmpty { unnamed = newValue } else { named[Name(name)] = newValue } }
  }

  mutating func removeNamed() { if hasNamed { named = [:] } }

  mutating func removeAll() {
    unnamed = nil
    removeNamed()
  }

  mutating func removeAll(except kept: Object) {
    if unnamed !== kept { unnamed = nil }
    if hasNamed { named = named.filter { $0.value === kept } }
  }

  mutating func removeAll(where isRemoved: (Object) -> Bool) {
    if unnamed.map(isRemoved) == true { unnamed = nil }
    if hasNamed { named = named.filter { !isRemoved($0.value) } }
  }
}
