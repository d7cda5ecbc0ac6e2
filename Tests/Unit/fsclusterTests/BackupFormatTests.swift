import FSAdmin
import FSEncoding
import FSPrimitives
import FSSealing
import Foundation
import Testing

@testable import FSBackup
@testable import FSMigration
@testable import fscluster

@Suite struct BackupFormatTests {
  private static let content = Array("1\t{\"k\":1}\n".utf8)
  private static let salt = [UInt8](repeating: 7, count: FileKey.saltBytes)

  private func key(_ byte: UInt8) throws -> MasterKey {
    MasterKey(try #require([UInt8](repeating: byte, count: SecretKey.count).withUnsafeBytes { SecretKey($0) }))
  }

  private func withChecksum(_ file: [UInt8]) -> [UInt8] {
    var file = Array(file.dropLast(4))
    file.appendLittleEndian(crc32c(file, after: crc32c(Array("f".utf8))))
    return file
  }

  /// The content is too short to compress, so the frame does not depend on zstd's version.
  @Test func aBackupFileHasItsGoldenBytes() throws {
    let plain = "4653424b01000a00000028b52ffd200a51000031097b226b223a317d0afe1f5ff0"
    let encrypted =
      "4653424b01010a000000e166f9aa96b5b71b0707070707070707070707070707070707070707070707070707070707070707"
      + "bc15bdebf894864fb14f869627cb154b4f18645a2486a04b6f58a165f6ca44d2a3e3c8a2046c34"
    for (golden, keys) in [(plain, []), (encrypted, [try key(1)])] {
      #expect(Hex.encode(BackupFile.encode(Self.content, name: "f", key: keys.first, salt: Self.salt)) == golden)
      #expect(try BackupFile.decode(#require(Hex.decode(golden.utf8)), name: "f", keys: keys) == Self.content)
    }
  }

  @Test func aManifestHasItsGoldenBytes() throws {
    let golden = """
      {"after":3,"cluster":{"id":"c","name":"shop","subscription":"s"},"files":[{"bytes":30,"first":4,"last":5,"name":"f",\
      "records":2,"sha256":"ab"}],"fullTime":1,"id":{"random":"0000abcd","sequence":12},"schema":[{"at":{"time":8,\
      "timestamp":6},"description":"{}","table":"t"}],"through":{"time":9,"timestamp":9007199254740993}}
      """
    let manifest = Manifest(
      id: BackupID(sequence: 12, random: "0000abcd"), cluster: .init(id: "c", name: "shop", subscription: "s"),
      after: 3,
      through: .init(timestamp: 1 << 53 + 1, time: 9), fullTime: 1,
      schema: [.init(table: "t", description: "{}", at: .init(timestamp: 6, time: 8))],
      files: [.init(name: "f", bytes: 30, sha256: "ab", records: 2, first: 4, last: 5)])
    #expect(String(decoding: BackupArchive.json(manifest), as: UTF8.self) == golden)
    #expect(try JSONDecoder().decode(Manifest.self, from: Data(golden.utf8)) == manifest)
    #expect(manifest.id.manifestName == "00000012-0000abcd.manifest")
    var withSettings = manifest
    withSettings.settings = ["replicas": "5"]
    let member = #"}],"settings":{"replicas":"5"},"through":"#
    #expect(String(decoding: BackupArchive.json(withSettings), as: UTF8.self).contains(member))
  }

  @Test func backupRecordsHaveTheirGoldenBytes() throws {
    let golden = Array("[1,\"a\"]\t{\"v\":2}\t\"t\"\t5\t70\n3\t\t\"t\"\t6\t80\n".utf8)
    let file = Manifest.DataFile(name: "f", bytes: 0, sha256: "", records: 2, first: 5, last: 6)
    try golden.withUnsafeBytes { golden in
      let records = try BackupRecord.parse(golden, of: file)
      #expect(records.map { [$0.key.count, $0.row.count] } == [[7, 7], [1, 0]])
      #expect(records.map { $0.change?.at } == [.init(timestamp: 5, time: 70), .init(timestamp: 6, time: 80)])
      var written: [UInt8] = []
      for record in records { record.append(to: &written) }
      #expect(written == Array(golden))
      for length in 0..<golden.count {
        #expect(throws: BackupError.self) { try BackupRecord.parse(golden.part(0, length), of: file) }
      }
    }
  }

  @Test func aRestoreMarkerHasItsGoldenText() throws {
    func expect(_ state: RestoreMarker.State, _ golden: String) throws {
      let text = String(decoding: BackupArchive.json(state), as: UTF8.self)
      #expect(text == golden)
      let decoded = try JSONDecoder().decode(RestoreMarker.State.self, from: Data(golden.utf8))
      #expect(decoded == state)
    }
    var state = RestoreMarker.State(target: "t", timestamp: 9, full: BackupID(sequence: 12, random: "0000abcd"))
    try expect(state, #"{"files":0,"full":{"random":"0000abcd","sequence":12},"target":"t","timestamp":9}"#)
    state.id = 5
    state.tables = "ab"
    state.lastTable = 101
    state.files = 3
    let complete = """
      {"files":3,"full":{"random":"0000abcd","sequence":12},"id":5,"lastTable":101,"tables":"ab","target":"t",\
      "timestamp":9}
      """
    try expect(state, complete)
  }

  @Test func aMigrationRecordHasItsGoldenText() throws {
    let phases: [(MigrationRecord.Phase, String)] = [
      (.following, "following"), (.draining, "draining"), (.switched, "switched"), (.complete, "complete"),
      (.returned, "returned"),
    ]
    for (phase, name) in phases {
      let record = MigrationRecord(name: "m", origin: "7_5", phase: phase, identities: ["16384": "DEFAULT"])
      let golden = #"{"identities":{"16384":"DEFAULT"},"name":"m","origin":"7_5","phase":"\#(name)"}"#
      #expect(Console.json(record) == golden)
      let decoded = try JSONDecoder().decode(MigrationRecord.self, from: Data(golden.utf8))
      #expect(Console.json(decoded) == golden)
    }
    let partial = MigrationRecord(
      name: "m", origin: "7_5", selection: Selection(tables: ["a.*"], skipped: ["SCHEMA b"]))
    let golden =
      #"{"identities":{},"name":"m","origin":"7_5","phase":"following","selection":{"skipped":["SCHEMA b"],"tables":["a.*"]}}"#
    #expect(Console.json(partial) == golden)
    #expect(try JSONDecoder().decode(MigrationRecord.self, from: Data(golden.utf8)).selection == partial.selection)
  }

  @Test(arguments: [false, true]) func anyDamageIsDetected(isEncrypted: Bool) throws {
    let keys = isEncrypted ? [try key(1)] : []
    let file = BackupFile.encode(Self.content, name: "f", key: keys.first)
    func isDamaged(_ file: [UInt8], name: String = "f") -> Bool {
      do throws(BackupError) { _ = try BackupFile.decode(file, name: name, keys: keys) } catch { return error.isDamage }
      return false
    }
    #expect(isDamaged(file, name: "g"))
    for position in file.indices {
      var altered = file
      altered[position] ^= 1
      #expect(isDamaged(altered) && isDamaged(Array(file[..<position])))
    }
  }

  @Test func aCorrectChecksumDoesNotAuthenticateAFile() throws {
    let keys = [try key(1)]
    let file = BackupFile.encode(Self.content, name: "f", key: keys[0])
    for position in file.indices.dropLast(4) {
      var altered = file
      altered[position] ^= 1
      #expect(throws: BackupError.self) { try BackupFile.decode(withChecksum(altered), name: "f", keys: keys) }
    }
    #expect(throws: BackupError.notEncrypted(file: "f")) {
      try BackupFile.decode(BackupFile.encode(Self.content, name: "f", key: nil), name: "f", keys: keys)
    }
  }

  @Test func anOlderKeyStillDecrypts() throws {
    let (old, new) = (try key(1), try key(2))
    let file = BackupFile.encode(Self.content, name: "f", key: old)
    #expect(try BackupFile.decode(file, name: "f", keys: [new, old]) == Self.content)
    #expect(throws: BackupError.wrongKey(id: keyName(old.id))) { try BackupFile.decode(file, name: "f", keys: [new]) }
  }

  @Test func anUnknownVersionIsReported() {
    var file = BackupFile.encode(Self.content, name: "f", key: nil)
    file[4] = 2
    #expect(throws: BackupError.unknownVersion(file: "f", version: 2)) {
      try BackupFile.decode(withChecksum(file), name: "f", keys: [])
    }
  }

  @Test func foreignFilesBelongToNoBackup() {
    for name in ["lock", "12-0000abcd.manifest", "00000012-0000abcd", "20270105-notes.txt", "00000012--0000abcd.data"] {
      #expect(BackupID(fileName: name) == nil)
    }
  }

  @Test func s3LocationsBecomeCanonicalURLs() throws {
    var environment = ["AWS_ACCESS_KEY_ID": "a", "AWS_SECRET_ACCESS_KEY": "b", "AWS_REGION": "r"]
    #expect(
      try S3Bucket("s3://b/x y/", environment: environment).url(of: "f") == "https://b.s3.r.amazonaws.com/x%20y/f")
    #expect(try S3Bucket("s3://b.c", environment: environment).url(of: "f") == "https://s3.r.amazonaws.com/b.c/f")
    environment["AWS_ENDPOINT_URL"] = "http://host:1/"
    #expect(
      try S3Bucket("s3://b/p", environment: environment).listingURL(continuation: "a=")
        == "http://host:1/b/?continuation-token=a%3D&delimiter=%2F&list-type=2&prefix=p%2F")
  }
}
