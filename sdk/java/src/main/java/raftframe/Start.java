package raftframe;

import com.fasterxml.jackson.databind.JsonNode;
import java.util.ArrayList;
import java.util.List;

/**
 * Says which node to make.
 *
 * @param node its name
 * @param nodes the names of all nodes
 * @param settings the value of each setting in this run
 * @param seed for its random numbers
 */
public record Start(String node, List<String> nodes, JsonNode settings, long seed) {
    /** Returns the names of the other nodes. */
    public List<String> peers() {
        return nodes.stream().filter(name -> !name.equals(node)).toList();
    }

    /** Returns the value of a setting that the program has announced. */
    public JsonNode setting(String name) {
        if (!settings.has(name)) {
            List<String> known = new ArrayList<>();
            settings.fieldNames().forEachRemaining(known::add);
            throw new IllegalArgumentException(
                    "no setting is called " + name + "; announce it with Program.setting, or take one of " + known);
        }
        return settings.get(name);
    }
}
