import io.nats.client.impl.Headers;
import java.net.URLDecoder;
import java.nio.charset.StandardCharsets;

/** The source and the ID of a message. Two sources may send the same ID, so both count. */
record Identity(String source, String id) {
  /** Reads the headers of a NATS message, as Yekbar's adapter for Go does. */
  static Identity of(Headers headers) {
    if (first(headers, "content-type").startsWith("application/cloudevents")) {
      throw new IllegalArgumentException("the ID of a structured CloudEvent is in its payload, and this worker doesn't read it");
    }

    // A source has no spaces, so its %20 is meant as it stands.
    String source = decode(first(headers, "ce-source"));
    if (source.contains(" ")) {
      source = first(headers, "ce-source");
    }

    // Nats-Msg-Id counts only without ce-id. Yekbar's publisher writes a hash into it, and
    // changes it when a message is sent again.
    String id = decode(first(headers, "ce-id"));
    if (id.isEmpty()) {
      id = first(headers, "Nats-Msg-Id");
    }
    if (id.isEmpty()) {
      throw new IllegalArgumentException("the message has neither ce-id nor Nats-Msg-Id");
    }
    return new Identity(source, id);
  }

  /** Returns both parts as one text. */
  String key() {
    return source.isEmpty() && !id.contains(" ") ? id : source + " " + id;
  }

  private static String first(Headers headers, String name) {
    var values = headers == null ? null : headers.getIgnoreCase(name);
    return values == null ? "" : values.get(0);
  }

  /** Decodes %XX. Unlike in a form, a plus sign and a lone percent sign stay. */
  private static String decode(String value) {
    String escaped = value.replaceAll("%(?!\\p{XDigit}{2})", "%25").replace("+", "%2B");
    String decoded = URLDecoder.decode(escaped, StandardCharsets.UTF_8);
    if (decoded.contains("\uFFFD")) {
      throw new IllegalArgumentException("the ID or the source is not UTF-8");
    }
    return decoded;
  }
}
