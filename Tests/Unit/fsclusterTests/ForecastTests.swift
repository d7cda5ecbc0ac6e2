import Testing

@testable import fscluster

@Test func forecastExtrapolatesTheAverageRate() {
  var forecast = Forecast()
  let seen: [(left: UInt64, at: Double)] = [(100, 5), (100, 6), (75, 15), (200, 20), (100, 21)]
  #expect(seen.map { forecast.secondsLeft($0.left, at: $0.at) } == [nil, nil, 30, nil, 1])
}
