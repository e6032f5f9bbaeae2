package upstream;

import java.io.IOException;
import java.io.PrintStream;
import java.io.UncheckedIOException;
import java.lang.reflect.Method;
import java.nio.file.Files;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.TimeUnit;
import org.junit.platform.engine.TestExecutionResult;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.engine.support.descriptor.MethodSource;
import org.junit.platform.launcher.TestExecutionListener;
import org.junit.platform.launcher.TestIdentifier;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;

/** Runs some methods of a class in one lane, and records their results. */
final class Batch implements Runnable, TestExecutionListener {
    private static final ScheduledExecutorService WATCHDOG = Executors.newSingleThreadScheduledExecutor();

    /** A test is interrupted after this time. It replaces the tests' own timeouts, which assume an idle machine. */
    private static final int TIMEOUT_SECONDS = 300;

    /** The interrupt is repeated, because the test's teardown may hang too. */
    private static final int REPEAT_SECONDS = 15;

    private record Outcome(String status, String note) {}

    private final Class<?> type;
    private final List<Method> methods;
    private final Set<String> reported = new HashSet<>();
    private Future<?> alarm = new CompletableFuture<>();
    private long startMillis;

    Batch(Class<?> type, List<Method> methods) {
        this.type = type;
        this.methods = methods;
    }

    @Override
    public void run() {
        Lane.CURRENT.remove();
        Lane lane = Lane.current();
        var request = LauncherDiscoveryRequestBuilder.request()
                .selectors(methods.stream()
                        .map(m -> DiscoverySelectors.selectMethod(type, m))
                        .toList())
                .configurationParameter("junit.jupiter.extensions.autodetection.enabled", "true")
                // Some tests read their parameters from the display name.
                .configurationParameter(
                        "junit.jupiter.params.displayname.default", "{displayName}.{argumentsWithNames}")
                .configurationParameter("junit.jupiter.execution.timeout.mode", "disabled")
                .build();
        try {
            LauncherFactory.create().execute(request, this);
        } finally {
            alarm.cancel(false);
            lane.close();
        }
    }

    @Override
    public void executionStarted(TestIdentifier test) {
        Lane.current().beginTest();
        startMillis = System.currentTimeMillis();
        restartWatchdog();
    }

    @Override
    public void executionSkipped(TestIdentifier test, String reason) {
        for (String method : methodsOf(test)) {
            Results.add("skipped", method, variant(test), 0, reason);
            reported.add(method);
        }
    }

    @Override
    public void executionFinished(TestIdentifier test, TestExecutionResult result) {
        restartWatchdog();
        Optional<Outcome> crash = Lane.current().takeCrash().map(line -> new Outcome("crash", line));
        if (!test.isTest() && result.getThrowable().isEmpty() && crash.isEmpty()) {
            return;
        }
        Outcome outcome = crash.orElseGet(() -> classify(result));
        List<String> names = methodsOf(test);
        for (String method : names) {
            Results.add(outcome.status, method, variant(test), System.currentTimeMillis() - startMillis, outcome.note);
            reported.add(method);
        }
        if (!Set.of("pass", "idle", "skipped").contains(outcome.status)) {
            keepEvidence(names.get(0) + "." + variant(test), test, result);
        }
    }

    private void restartWatchdog() {
        alarm.cancel(false);
        Thread.interrupted();
        alarm = WATCHDOG.scheduleWithFixedDelay(
                Thread.currentThread()::interrupt, TIMEOUT_SECONDS, REPEAT_SECONDS, TimeUnit.SECONDS);
    }

    /** A result of the class belongs to the methods that it kept from running, or to all if its teardown failed. */
    private List<String> methodsOf(TestIdentifier test) {
        if (test.getSource().orElse(null) instanceof MethodSource source) {
            return List.of(type.getName() + "#" + source.getMethodName());
        }
        List<String> all =
                methods.stream().map(m -> type.getName() + "#" + m.getName()).toList();
        List<String> waiting =
                all.stream().filter(name -> !reported.contains(name)).toList();
        return waiting.isEmpty() ? all : waiting;
    }

    private static int variant(TestIdentifier test) {
        if (!test.isTest()) {
            return 0;
        }
        String last = test.getUniqueIdObject().getLastSegment().getValue();
        return last.startsWith("#") ? Integer.parseInt(last.substring(1)) : 1;
    }

    private static Outcome classify(TestExecutionResult result) {
        Lane lane = Lane.current();
        Throwable error = result.getThrowable().orElse(null);
        if (result.getStatus() == TestExecutionResult.Status.ABORTED) {
            return new Outcome("skipped", String.valueOf(error));
        }
        if (error == null && lane.wording.isEmpty()) {
            boolean counts = lane.contacted && (Settings.REAL_KAFKA || !lane.nodes.isEmpty());
            return counts ? new Outcome("pass", "") : new Outcome("idle", "idle: no request after the setup");
        }
        for (Throwable cause = error; cause != null; cause = cause.getCause()) {
            if (cause instanceof IncompatibleClassChangeError || cause instanceof NoClassDefFoundError) {
                lane.notApplicable("linkage: " + cause);
            }
        }
        if (lane.notApplicable != null) {
            return new Outcome("n/a", lane.notApplicable);
        }
        return new Outcome("fail", error == null ? "wording: " + String.join("; ", lane.wording) : error.toString());
    }

    private static void keepEvidence(String name, TestIdentifier test, TestExecutionResult result) {
        Lane lane = Lane.current();
        try (PrintStream file =
                new PrintStream(Settings.OUT.resolve(name + ".txt").toFile())) {
            file.println(test.getDisplayName());
            result.getThrowable().ifPresent(error -> error.printStackTrace(file));
            lane.wording.forEach(difference -> file.println("wording: " + difference));
            file.println("== output\n" + lane.output);
            for (Node node : lane.nodes.values()) {
                if (!Files.exists(node.log)) {
                    continue;
                }
                file.println("== node " + node.config.nodeId());
                Files.copy(node.file, file);
                Files.copy(node.log, file);
            }
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }
}
