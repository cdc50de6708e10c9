import CLinux
import Glibc

/// Starts detached POSIX threads, which exit when their work returns (pthread_create(3)).
enum Thread {
  private static let stackBytes = 512 * 1024

  /// Boxes a closure, so that it can be passed to pthread_create(3) as a pointer.
  private final class Work: Sendable {
    let run: @Sendable () -> Void

    init(_ run: @escaping @Sendable () -> Void) { self.run = run }
  }

  /// Starts a thread. A name longer than 15 characters is not applied.
  static func start(named name: String, _ run: @escaping @Sendable () -> Void) throws(SystemError) {
    var attributes = pthread_attr_t()
    pthread_attr_init(&attributes)
    defer { pthread_attr_destroy(&attributes) }
    pthread_attr_setstacksize(&attributes, stackBytes)
    pthread_attr_setdetachstate(&attributes, CInt(PTHREAD_CREATE_DETACHED))
    var thread = pthread_t()
    let work = Unmanaged.passRetained(Work(run))
    let code = pthread_create(
      &thread, &attributes,
      { context in
        guard let context else { return nil }
        Unmanaged<Work>.fromOpaque(context).takeRetainedValue().run()
        return nil
      }, work.toOpaque())
    guard code == 0 else {
      work.release()
      throw SystemError(call: "pthread_create", code: code)
    }
    clinux_name_thread(thread, name)
  }
}

/// A counting semaphore, with which one thread blocks until another signals it (sem_init(3)).
package final class Semaphore: Sendable {
  /// Sharing the pointer is safe: it never changes, the semaphore stays at its address until `deinit`, and any thread
  /// may call sem_post(3) and sem_wait(3) at any time.
  private nonisolated(unsafe) let semaphore = UnsafeMutablePointer<sem_t>.allocate(capacity: 1)

  package init() {
    let result = sem_init(semaphore, 0, 0)
    precondition(result == 0, "sem_init fails only for a value out of range")
  }

  deinit {
    sem_destroy(semaphore)
    semaphore.deallocate()
  }

  package func signal() { sem_post(semaphore) }

  package func wait() {
    while sem_wait(semaphore) != 0 && errno == EINTR {}
  }
}
