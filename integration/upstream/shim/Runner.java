package upstream;

import java.io.PrintStream;
import java.lang.reflect.Method;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import org.apache.kafka.common.test.api.ClusterTest;
import org.apache.kafka.common.test.api.ClusterTestDefaults;
import org.apache.kafka.common.test.api.ClusterTests;
import org.junit.jupiter.api.BeforeAll;
import org.junit.platform.commons.annotation.Testable;
import org.junit.platform.commons.support.AnnotationSupport;
import org.junit.platform.commons.support.HierarchyTraversalMode;
import org.junit.platform.commons.support.ReflectionSupport;

/** Runs the tests that its input names, with one CLASS or CLASS#METHOD on each line. */
public final class Runner {
    /** A lane takes this many methods of a class at a time, so that a long class uses several lanes. */
    private static final int BATCH_SIZE = 6;

    public static void main(String[] args) {
        PrintStream stderr = System.err;
        // The JVM is halted, because tests leave threads and shutdown hooks behind.
        try {
            captureOutput();
            run(new String(System.in.readAllBytes()).lines().toList());
            Runtime.getRuntime().halt(0);
        } catch (Throwable e) {
            e.printStackTrace(stderr);
            Runtime.getRuntime().halt(1);
        }
    }

    private static void captureOutput() {
        // Log4j keeps the stream that it finds at first, so a test that captures stderr sees no log messages.
        System.setErr(Lane.stream("log"));
        org.slf4j.LoggerFactory.getLogger(Runner.class);
        System.setOut(Lane.stream("out"));
        System.setErr(Lane.stream("err"));
    }

    private static void run(List<String> selectors) throws Exception {
        List<Callable<Object>> batches = new ArrayList<>();
        for (String name :
                selectors.stream().map(s -> s.split("#")[0]).distinct().toList()) {
            Class<?> type = Class.forName(name, false, Runner.class.getClassLoader());
            List<Method> methods = plan(type, selectors);
            int size = sharesState(type) ? methods.size() : BATCH_SIZE;
            for (int i = 0; i < methods.size(); i += size) {
                batches.add(
                        Executors.callable(new Batch(type, methods.subList(i, Math.min(i + size, methods.size())))));
            }
        }
        for (Future<?> batch : Executors.newFixedThreadPool(Settings.LANES).invokeAll(batches)) {
            batch.get();
        }
        Results.end();
    }

    /** Returns the methods to run. It announces them, so that the report notices one without a result. */
    private static List<Method> plan(Class<?> type, List<String> selectors) {
        List<Method> tests = ReflectionSupport.findMethods(
                type, m -> AnnotationSupport.isAnnotated(m, Testable.class), HierarchyTraversalMode.TOP_DOWN);
        // Beside methods that get a cluster, the others are unit tests. Only in this package do they start their own.
        boolean hasUnitTests =
                tests.stream().anyMatch(Runner::getsCluster) && !type.getName().startsWith("org.apache.kafka.server.");
        List<Method> planned = new ArrayList<>();
        for (Method method : tests) {
            String name = type.getName() + "#" + method.getName();
            boolean selected = selectors.contains(type.getName()) || selectors.contains(name);
            boolean fits = Settings.COMBINED ? offersBothRoles(type, method) : !hasUnitTests || getsCluster(method);
            if (selected && fits) {
                planned.add(method);
                Results.planned(name);
            } else {
                Results.omitted(name);
            }
        }
        return planned;
    }

    /** Reports whether the methods of a class share a cluster, or static fields of their plugins. */
    private static boolean sharesState(Class<?> type) {
        return type.getPackageName().equals("org.apache.kafka.connect.integration")
                || type.getSimpleName().equals("ControllerMutationQuotaTest")
                || Arrays.stream(type.getDeclaredMethods()).anyMatch(m -> m.isAnnotationPresent(BeforeAll.class));
    }

    private static boolean getsCluster(Method method) {
        return Arrays.stream(method.getAnnotations())
                .anyMatch(a -> a.annotationType().getSimpleName().startsWith("Cluster"));
    }

    private static boolean offersBothRoles(Class<?> type, Method method) {
        ClusterTestDefaults defaults = type.getDeclaredAnnotation(ClusterTestDefaults.class);
        boolean byDefault = defaults == null || defaults.types().length > 1;
        ClusterTests several = method.getAnnotation(ClusterTests.class);
        ClusterTest[] tests = several == null ? method.getAnnotationsByType(ClusterTest.class) : several.value();
        return Arrays.stream(tests).anyMatch(t -> t.types().length == 0 ? byDefault : t.types().length > 1);
    }
}
