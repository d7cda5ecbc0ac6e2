import FSAPI
import FSEncoding
import FSPrimitives
import FSSchema
import FSTables

extension FuzzTarget {
  /// A request or a response from the linked cluster.
  static let linkMessage = FuzzTarget(
    "link-message", memory: MemoryBound(base: 64 << 10, perInputByte: 128), seeds: { linkMessageSeeds() }
  ) { input in
    let bytes = Array(input.bytes)
    checkRoundTrip(bytes, \.encoded, LinkRequest.init(from:))
    checkRoundTrip(bytes, \.encoded, LinkResponse.init(from:))
  }

  private static func checkRoundTrip<Message: Equatable>(
    _ bytes: [UInt8], _ encode: (Message) -> [UInt8], _ read: (inout ByteReader) throws(DecodeError) -> Message
  ) {
    guard let message = try? decode(bytes, read) else { return }
    require((try? decode(encode(message), read)) == message, "a message survives a round trip")
  }

  private static func linkMessageSeeds() -> [[UInt8]] {
    var response = LinkResponse(record: LinkRecord(), endpoints: ["https://a:1"])
    response.events = [
      .created(LinkProgress.table, lineage: Timestamp(2)), .dropped(lineage: Timestamp(3)),
      .row(lineage: Timestamp(2), key: [1], ReplicatedRow(.put([2], etag: Timestamp(4)))),
    ]
    (response.checkpoint, response.revocations) = (
      TimeMark(Timestamp(5), DateTime(microseconds: 6)), [Revocation(.token, "a")]
    )
    return [response.encoded, LinkRequest(clusterID: "c", record: LinkRecord(), pull: .after(Timestamp(8))).encoded]
  }
}
