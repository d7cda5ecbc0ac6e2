import FSCURing
import FSPrimitives
import Glibc

extension Ring {
  /// Submits the queued entries, waits for at least one completion or until `deadline`, and returns the available
  /// completions in order.
  ///
  /// A nil deadline waits indefinitely, and a past one does not wait. The result is empty after a timeout or a signal.
  /// It is valid until the next `wait` and holds at most four times the ring's entries; the rest are returned by the
  /// next call. Before sleeping, the method polls for up to `polling`, yielding the CPU between checks.
  package func wait(until deadline: Instant?, polling: Nanoseconds = .zero) -> UnsafeBufferPointer<Completion> {
    let deadline = late.isEmpty ? deadline : releaseLate(deadline)
    if let polledRing, polledRing.polledInFlight > 0 {
      poll(polledRing, until: deadline)
    } else if !held.isEmpty {
      enter(until: .zero)
    } else if polling == .zero {
      enter(until: deadline)
    } else {
      poll(for: polling, until: deadline)
    }
    if !late.isEmpty { _ = releaseLate(nil) }
    var count = takeHeld()
    let fresh = harvest(into: completions + count, limit: completionsMax - count)
    count += faults == nil ? fresh : delayCompletions(completions + count, fresh)
    return UnsafeBufferPointer(start: completions, count: count)
  }

  /// Submits, polls for completions, and sleeps if none arrive. The first check is the system call that submits, so a
  /// busy loop makes no additional calls.
  private func poll(for time: Nanoseconds, until deadline: Instant?) {
    enter(until: .zero)
    if emulated?.hasCompletions ?? (io_uring_cq_ready(ring) > 0) { return }
    let start = bootTime()
    let end = min(start + time, deadline ?? .never)
    var now = start
    while !hasCompletions, now < end {
      sched_yield()
      if let emulated { emulated.enter(until: .zero) }
      now = bootTime()
    }
    polled = polled + (now - start)
    enter(until: hasCompletions ? .zero : deadline)
  }

  /// Polls both rings until either has a completion. The polled ring raises no interrupt that could end a sleep.
  private func poll(_ device: Ring, until deadline: Instant?) {
    enter(until: .zero)
    let start = bootTime()
    var now = start
    while true {
      let completions = device.wait(until: .zero)
      device.polledInFlight -= completions.count
      held.append(contentsOf: completions)
      if !held.isEmpty || hasCompletions || now >= deadline ?? .never { break }
      sched_yield()
      now = bootTime()
    }
    polled = polled + (now - start)
    if now > start, hasCompletions { enter(until: .zero) }
  }

  private var hasCompletions: Bool {
    if let emulated { return emulated.hasCompletions }
    return io_uring_cq_ready(ring) > 0 || ring.pointee.sq.kflags.pointee & Ring.kernelHasMore != 0
  }

  private func enter(until deadline: Instant?) {
    if let emulated { return emulated.enter(until: deadline) }
    var code: Int32
    if let deadline {
      let rest = deadline - bootTime()
      if rest == .zero {
        code = io_uring_submit_and_get_events(ring)
      } else {
        var time = __kernel_timespec(
          tv_sec: Int64(clamping: rest.rawValue / 1_000_000_000), tv_nsec: Int64(rest.rawValue % 1_000_000_000))
        var first: UnsafeMutablePointer<io_uring_cqe>?
        code = io_uring_submit_and_wait_timeout(ring, &first, 1, &time, nil)
      }
    } else {
      code = io_uring_submit_and_wait(ring, 1)
    }
    let expected = code >= 0 || code == -ETIME || code == -EINTR || code == -EBUSY || code == -EAGAIN
    precondition(expected, "only the thread that created the ring waits on it")
  }

  /// Copies the queued completions, omitting those with `ownToken`.
  private func harvest(into target: UnsafeMutablePointer<Completion>, limit: Int) -> Int {
    guard limit > 0 else { return 0 }
    if let emulated { return emulated.harvest(into: target, limit: limit) }
    let found = Int(io_uring_peek_batch_cqe(ring, harvested, UInt32(limit)))
    var count = 0
    for i in 0..<found {
      guard let source = harvested[i], source.pointee.user_data != Ring.ownToken else { continue }
      target[count] = Completion(
        token: source.pointee.user_data, result: source.pointee.res, flags: source.pointee.flags)
      count += 1
    }
    io_uring_cq_advance(ring, UInt32(found))
    return count
  }

  /// Moves completions aside to free the queues when both are full. Their number is bounded by the operations in
  /// flight.
  func holdCompletions() {
    let code = io_uring_get_events(ring)
    precondition(code >= 0 || code == -EINTR || code == -EAGAIN, "the kernel delivers completions")
    // Do not use `completions`: the caller may still be iterating over it.
    let fresh = UnsafeMutablePointer<Completion>.allocate(capacity: completionsMax)
    defer { fresh.deallocate() }
    let count = delayCompletions(fresh, harvest(into: fresh, limit: completionsMax))
    held.append(contentsOf: UnsafeBufferPointer(start: fresh, count: count))
  }

  // MARK: Injected faults

  /// Removes the completions that the fault layer delays, keeps the others in order and returns their count.
  private func delayCompletions(_ fresh: UnsafeMutablePointer<Completion>, _ count: Int) -> Int {
    guard let faults else { return count }
    let now = bootTime()
    var left = 0
    for i in 0..<count {
      let completion = fresh[i]
      let delay = faults.delay(of: completion)
      // The completions of a multishot operation must stay in order, even if the delay has changed.
      let previous = late.last { $0.completion.token == completion.token }
      if delay > .zero || previous != nil {
        late.append((max(now + delay, previous?.due ?? .zero), completion))
      } else {
        fresh[left] = completion
        left += 1
      }
    }
    return left
  }

  /// Releases the delayed completions that are due. Returns the earlier of `deadline` and the next due time.
  private func releaseLate(_ deadline: Instant?) -> Instant? {
    let now = bootTime()
    held.append(contentsOf: late.lazy.filter { $0.due <= now }.map(\.completion))
    late.removeAll { $0.due <= now }
    return late.map(\.due).min().map { min($0, deadline ?? .never) } ?? deadline
  }

  private func takeHeld() -> Int {
    if held.isEmpty { return 0 }
    let count = min(held.count, completionsMax)
    for i in 0..<count { completions[i] = held[i] }
    held.removeFirst(count)
    return count
  }
}
