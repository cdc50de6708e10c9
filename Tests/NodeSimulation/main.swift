import KVLinux
import Logging
import SimulatedSystem

// See scripts/simulate, which builds and runs this.
let words = CommandLine.arguments.dropFirst()
guard let seed = words.first.flatMap(UInt64.init), let directory = words.dropFirst().first, words.count <= 3 else {
  Process.writeError("usage: simulate-nodes SEED DIRECTORY [story]\n")
  Process.exit(64)
}
let isTold = words.count == 3

simulated_system_seed(seed)
let world = try NodeWorld(seed: seed, in: directory) { driver in
  Logger(label: "node") { _ in StoryLog(isTold: isTold) { driver.seconds } }
}
let problem = world.run()
if isTold { for line in world.story { Process.writeOutput("\(line)\n") } }
if let problem { Process.writeOutput("seed \(seed): \(problem)\n") }
Process.exit(problem == nil ? 0 : 1)
