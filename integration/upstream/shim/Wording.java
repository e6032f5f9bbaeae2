package upstream;

import java.util.List;
import java.util.Objects;
import java.util.regex.Pattern;
import org.junit.jupiter.api.Assertions;

/**
 * Replaces JUnit's assertEquals. A test goes on after an error message that is worded differently, so that its other
 * assertions run. It fails at its end.
 */
public final class Wording {
    private static final Pattern SENTENCE = Pattern.compile("[A-Za-z].* .* .*");

    /** Matches a message in the text form of a response. */
    private static final Pattern MESSAGE =
            Pattern.compile("(?:[eE]rrorMessage|statusDetail)=(null|'.*?'(?=, \\w+=|\\)))");

    public static void assertEquals(Object expected, Object actual) {
        assertEquals(expected, actual, null);
    }

    public static void assertEquals(Object expected, Object actual, String message) {
        if (Objects.equals(expected, actual)) {
            return;
        }
        String want = String.valueOf(expected);
        String got = String.valueOf(actual);
        if (expected instanceof String && SENTENCE.matcher(want).matches()) {
            Lane.current().wording.add(want + " -> " + got);
        } else if (!want.equals(got) && withoutMessages(want).equals(withoutMessages(got))) {
            Lane.current().wording.add(messages(want) + " -> " + messages(got));
        } else {
            Assertions.assertEquals(expected, actual, message);
        }
    }

    private static String withoutMessages(String response) {
        return MESSAGE.matcher(response).replaceAll("");
    }

    private static List<String> messages(String response) {
        return MESSAGE.matcher(response)
                .results()
                .map(m -> m.group(1))
                .distinct()
                .toList();
    }
}
