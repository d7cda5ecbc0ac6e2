/// A value on the heap that its copies share until one of them changes.
///
/// Copying a struct retains every reference in it. Large descriptors are copied far more often than they are changed, so they
/// keep their fields here.
struct CopyOnWrite<Value: Sendable>: @unchecked Sendable {
  /// It is changed only while it has one reference.
  private final class Storage {
    var value: Value

    init(_ value: Value) { self.value = value }
  }

  private var storage: Storage

  init(_ value: Value) { storage = Storage(value) }

  var value: Value {
    _read { yield storage.value }
    _modify {
      if !isKnownUniquelyReferenced(&storage) { storage = Storage(storage.value) }
      yield &storage.value
    }
  }

  func sharesStorage(with other: CopyOnWrite) -> Bool { storage === other.storage }
}
