/// The etcd requests that the benchmarks use (etcdserverpb/rpc.proto).
enum EtcdMessage {
  /// PutRequest: key 1, value 2.
  static func put(_ key: String, _ value: String) -> [UInt8] { Protobuf.field(1, key) + Protobuf.field(2, value) }

  /// RangeRequest for one key, which is linearizable by default.
  static func range(_ key: String) -> [UInt8] { Protobuf.field(1, key) }

  /// RangeRequest for the keys with a prefix: key 1, range_end 2.
  static func range(prefix: String) -> [UInt8] {
    var end = Array(prefix.utf8)
    end[end.count - 1] += 1
    return Protobuf.field(1, prefix) + Protobuf.field(2, end)
  }

  /// RangeRequest that counts the keys with a prefix: count_only 9.
  static func count(prefix: String) -> [UInt8] { range(prefix: prefix) + Protobuf.field(9, 1) }

  /// One put of a TxnRequest: its field success 2 is a RequestOp, whose request_put is 2.
  static func operation(_ key: String, _ value: String) -> [UInt8] {
    Protobuf.field(2, Protobuf.field(2, put(key, value)))
  }

  /// TxnRequest that puts a value if the key was last modified at `revision`, which is 0 for a missing key. Its field
  /// compare 1 has the target 2 (MOD, which is 2), key 3 and mod_revision 6. The default comparison is equality.
  static func put(_ key: String, _ value: String, ifModifiedAt revision: UInt64) -> [UInt8] {
    let compare = Protobuf.field(2, 2) + Protobuf.field(3, key) + Protobuf.field(6, revision)
    return Protobuf.field(1, compare) + operation(key, value)
  }
}
