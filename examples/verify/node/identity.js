// Finds the source and the ID of a NATS message, as Yekbar's adapter for Go does. Two sources may
// send the same ID, so both count. key has both as one text.
export function identityOf(headers = []) {
  const lower = new Map([...headers].map(([name, values]) => [name.toLowerCase(), values[0]]));
  if (lower.get("content-type")?.startsWith("application/cloudevents")) {
    throw new Error("the ID of a structured CloudEvent is in its payload, and this worker doesn't read it");
  }

  // A source has no spaces, so its %20 is meant as it stands.
  let source = decode(lower.get("ce-source"));
  if (source.includes(" ")) source = lower.get("ce-source");

  // Nats-Msg-Id counts only without ce-id. Yekbar's publisher writes a hash into it, and changes
  // it when a message is sent again.
  const id = decode(lower.get("ce-id")) || lower.get("nats-msg-id");
  if (!id) throw new Error("the message has neither ce-id nor Nats-Msg-Id");
  return { source, id, key: source || id.includes(" ") ? `${source} ${id}` : id };
}

// Decodes %XX. A lone percent sign stays.
function decode(value = "") {
  return value.replace(/(%[0-9a-f]{2})+/gi, (escapes) => decodeURIComponent(escapes));
}
