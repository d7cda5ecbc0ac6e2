import Foundation
import Testing

@testable import fsbench

@Suite struct MeasurementTests {
  @Test func theMedianIsTheMiddleOfTheOrderedValues() {
    #expect([3.0, 1, 2].median == 2)
    #expect([4.0, 1, 2, 3].median == 2.5)
    #expect([7.0].median == 7)
    #expect([Double]().median == 0)
  }

  @Test(
    arguments: [
      (0, "0"), (18656.72, "18657"), (1.23456, "1.235"), (0.000123456, "0.0001235"), (99999.4, "99999"),
      (.infinity, "0"), (.nan, "0"), (-1.23456, "-1.235"),
    ] as [(Double, String)])
  func numbersHaveFourSignificantDigits(value: Double, text: String) {
    #expect(BenchMeasurement.number(value) == text)
  }

  @Test func aLineOfJSONHasItsKeysInOrder() {
    let alone = BenchMeasurement(name: "a/b", value: 12.5, unit: .seconds)
    #expect(alone.json == #"{"name":"a/b","value":12.50,"unit":"s"}"#)
    let beside = BenchMeasurement(name: "a/b", value: 12.5, unit: .perSecond, reference: .init(name: "etcd", value: 5))
    #expect(
      beside.json
        == #"{"name":"a/b","value":12.50,"unit":"1/s","reference":"etcd","reference_value":5.000,"ratio":2.500}"#)
    let nothing = BenchMeasurement(name: "a", value: 1, unit: .seconds, reference: .init(name: "etcd", value: 0))
    #expect(nothing.ratio == nil)
    #expect(nothing.json == #"{"name":"a","value":1.000,"unit":"s","reference":"etcd","reference_value":0}"#)
  }

  @Test(arguments: [
    (2.5, BenchMeasurement.Unit.seconds, "2.5 s"), (0.0123, .seconds, "12.3 ms"), (44.1e-6, .seconds, "44.1 µs"),
    (5e-9, .seconds, "5 ns"), (1.22e6, .perSecond, "1.22 M/s"), (18656, .perSecond, "18.7 K/s"),
    (12, .perSecond, "12 /s"),
  ])
  func readableNumbersAreScaled(value: Double, unit: BenchMeasurement.Unit, text: String) {
    #expect(BenchMeasurement(name: "", value: value, unit: unit).readable(value) == text)
  }
}

@Suite struct ThresholdsTests {
  private func missed(_ thresholds: String, _ measurements: [BenchMeasurement], prefix: String = "log/") throws
    -> [String]
  {
    let path = FileManager.default.temporaryDirectory.appendingPathComponent("thresholds-\(UUID()).json")
    try Data(thresholds.utf8).write(to: path)
    defer { try? FileManager.default.removeItem(at: path) }
    return try Thresholds(path: path.path).missed(by: measurements, prefix: prefix)
  }

  private func measurement(_ name: String, ratio: Double) -> BenchMeasurement {
    BenchMeasurement(name: name, value: ratio, unit: .perSecond, reference: .init(name: "fio", value: 1))
  }

  private let both = #"{"log/a": {"ratio_max": 1.25}, "log/b": {"ratio_min": 20}, "disk/c": {"ratio_min": 1}}"#

  @Test func metThresholdsAreNotReported() throws {
    #expect(try missed(both, [measurement("log/a", ratio: 1.25), measurement("log/b", ratio: 20)]).isEmpty)
  }

  @Test func missedThresholdsAreReportedWithTheirValues() throws {
    #expect(
      try missed(both, [measurement("log/a", ratio: 1.26), measurement("log/b", ratio: 19.9)])
        == ["log/a: 1.26, at most 1.25", "log/b: 19.9, at least 20"])
  }

  @Test func aValueThresholdNeedsNoReference() throws {
    let thresholds = #"{"recovery/a": {"value_max": 3}}"#
    let measurements = [3.0, 3.1].map { BenchMeasurement(name: "recovery/a", value: $0, unit: .seconds) }
    #expect(try missed(thresholds, [measurements[0]], prefix: "recovery/").isEmpty)
    #expect(try missed(thresholds, [measurements[1]], prefix: "recovery/") == ["recovery/a: 3.1 s, at most 3 s"])
    #expect(try missed(thresholds, [], prefix: "recovery/") == ["recovery/a: not measured"])
  }

  @Test func aThresholdWithoutAMeasurementIsMissed() throws {
    let withoutReference = BenchMeasurement(name: "log/b", value: 30, unit: .perSecond)
    #expect(try missed(both, [withoutReference]) == ["log/a: not measured", "log/b: not measured"])
    #expect(try missed(both, [], prefix: "disk/") == ["disk/c: not measured"])
  }

  @Test func anInvalidFileIsAUsageError() {
    #expect(throws: BenchError.self) { try missed("[]", []) }
    #expect { try Thresholds(path: "/nowhere") } throws: { ($0 as? BenchError)?.exitCode == 2 }
  }

  @Test func theRepositoryThresholdsCanBeRead() throws {
    let thresholds = try Thresholds(path: "Docs/Thresholds.json")
    #expect(thresholds.missed(by: [], prefix: "log/").contains("log/append-64: not measured"))
    #expect(
      thresholds.missed(by: [], prefix: "engine/")
        == ["insert-logged/rocksdb", "read/lmdb", "read/rocksdb", "scan/lmdb"].map { "engine/\($0): not measured" })
    #expect(thresholds.missed(by: [], prefix: "recovery/").count == 3)
  }
}
