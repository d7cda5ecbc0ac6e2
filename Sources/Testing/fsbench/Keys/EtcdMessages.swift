import FSServer

/// The etcd requests that the benchmarks use (etcdserverpb/rpc.proto).
enum EtcdMessage {
  /// PutRequest: key 1, value 2.
  static func put(_ key: String, _ value: String) -> [UInt8] {
    ProtoWriter {
      $0.add(1, key)
      $0.add(2, value)
    }.bytes
  }

  /// RangeRequest for one key, which is linearizable by default.
  static func range(_ key: String) -> [UInt8] { ProtoWriter { $0.add(1, key) }.bytes }

  /// RangeRequest for the keys with a prefix: key 1, range_end 2.
  static func range(prefix: String) -> [UInt8] {
    var end = Array(prefix.utf8)
    end[end.count - 1] += 1
    return ProtoWriter {
      $0.add(1, prefix)
      $0.add(2, bytes: end)
    }.bytes
  }

  /// RangeRequest that counts the keys with a prefix: count_only 9.
  static func count(prefix: String) -> [UInt8] { range(prefix: prefix) + ProtoWriter { $0.add(9, unsigned: 1) }.bytes }

  /// One put of a TxnRequest: its field success 2 is a RequestOp, whose request_put is 2.
  static func operation(_ key: String, _ value: String) -> [UInt8] {
    let request = ProtoWriter { $0.add(2, bytes: put(key, value)) }.bytes
    return ProtoWriter { $0.add(2, bytes: request) }.bytes
  }

  /// TxnRequest that puts a value if the key was last modified at `revision`, which is 0 for a missing key. Its field
  /// compare 1 has the target 2 (MOD, which is 2), key 3 and mod_revision 6. The default comparison is equality.
  static func put(_ key: String, _ value: String, ifModifiedAt revision: UInt64) -> [UInt8] {
    let compare = ProtoWriter {
      $0.add(2, unsigned: 2)
      $0.add(3, key)
      $0.add(6, unsigned: revision)
    }.bytes
    return ProtoWriter { $0.add(1, bytes: compare) }.bytes + operation(key, value)
  }
}
