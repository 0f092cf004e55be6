/**
 * Lets raftframe check nodes that are written in Java. It speaks version 2 of the pipe protocol.
 *
 * <p>The caller's contract:
 *
 * <ol>
 *   <li>Describe the nodes and their events in a {@link raftframe.Program}, and run it in {@code main}.
 *   <li>A {@link raftframe.Node} is a plain state machine. A {@link raftframe.Service} has tasks, timers and calls, and
 *       gets its executors, clock, random numbers and disk from a {@link raftframe.Host}.
 *   <li>The same events lead to the same steps. Change no static field, and do not depend on the order of {@code
 *       Set.of} or {@code Map.of}, which differs between processes.
 *   <li>An impossible event leaves the node as it was.
 *   <li>An exception is a finding. The report shows it with its stack, and the other nodes go on.
 * </ol>
 */
package raftframe;
