package samples;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import raftframe.Event;
import raftframe.EventKind;
import raftframe.Json;
import raftframe.Node;
import raftframe.Program;
import raftframe.Start;
import raftframe.Step;

/** The program of the transcripts in tests/contract/pipes. */
public final class Tally implements Node {
    static {
        System.out.println("This line comes before the announcement, and must not reach the pipe.");
    }

    private final Start start;
    private final List<Object> heard = new ArrayList<>();
    private long total;
    private int adds;

    private Tally(Start start) {
        this.start = start;
    }

    public static void main(String[] arguments) {
        new Program()
                .nodes("a", "b")
                .event(EventKind.of("add").budget("adds").numbered())
                .event(EventKind.of("clear").budget(null))
                .events("fail")
                .setting("factor", 1, 10)
                .setting("greets", false, true)
                .seeds(4)
                .commands()
                .run(Tally::new);
    }

    @Override
    public boolean handle(Event event, Step step) {
        System.out.print(event.name());
        switch (event.name()) {
            case "start" -> {
                if (start.setting("greets").asBoolean()) {
                    start.peers().forEach(peer -> step.send(peer, "hello"));
                }
            }
            case "add" -> {
                adds++;
                total += event.number() * start.setting("factor").asLong();
                start.peers().forEach(peer -> step.send(peer, Map.of("total", total)));
                step.mark("added");
            }
            case "clear" -> {
                if (total == 0) {
                    return false;
                }
                total = 0;
                step.disconnect();
            }
            case "message" -> {
                heard.add(event.message());
                step.output(event.from());
            }
            case "disconnected" -> step.mark("lost " + event.from());
            case "client" -> step.output(List.of(event.client(), event.text()));
            default -> {
                step.send(start.nodes().get(0), "last words");
                throw new IllegalStateException("failed on purpose");
            }
        }
        return true;
    }

    @Override
    public Object state() {
        return Json.object(
                "node", start.node(), "nodes", start.nodes(), "seed", start.seed(), "total", total, "heard", heard);
    }

    @Override
    public Object details() {
        return adds;
    }
}
