package upstream;

import java.io.IOException;
import java.io.OutputStream;
import java.net.Socket;
import kafka.server.BrokerServer;
import kafka.server.ControllerServer;
import kafka.server.SharedServer;
import org.junit.jupiter.api.extension.BeforeTestExecutionCallback;
import org.junit.jupiter.api.extension.ExtensionContext;

/** Notes in the lane what a test does. Agent inserts the calls. */
public final class Observations implements BeforeTestExecutionCallback {
    public static void serverConstructed(Object server) {
        if (server instanceof BrokerServer broker) {
            StandIn.attach(broker, new Internals.Broker(node(broker.sharedServer())));
        } else if (server instanceof ControllerServer controller) {
            StandIn.attach(controller, new Internals.Controller(node(controller.sharedServer()), controller));
        } else if (server instanceof SharedServer shared) {
            StandIn.attach(shared, new Internals.Shared(node(shared)));
        }
    }

    private static Node node(SharedServer shared) {
        Lane.current().closing = false;
        return Lane.current().nodes.computeIfAbsent(shared, Node::new);
    }

    public static void clusterClosing() {
        Lane.current().closing = true;
    }

    public static void configsAltered() {
        Lane.current().configsAltered = true;
    }

    public static void nodeContacted() {
        Lane.current().contacted = true;
    }

    public static OutputStream getOutputStream(Socket socket) throws IOException {
        nodeContacted();
        return socket.getOutputStream();
    }

    /** Forgets the requests of the setup, which do not make a test count. */
    @Override
    public void beforeTestExecution(ExtensionContext context) {
        Lane.current().contacted = false;
    }
}
