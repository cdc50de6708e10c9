import KVLinux
import KVReplica

/// Returns freed memory to the kernel. Uploads and the threads of many disks leave much of it in malloc's arenas.
struct HeapTrimmer: Worker {
  let pace = Duration.seconds(30)

  mutating func step() async { Process.trimHeap() }
}
