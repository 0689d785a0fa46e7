// Receives orders from NATS JetStream. Each one is handled in a transaction, and
// acknowledged after COMMIT. A lost connection to the database ends the process.
import { jetstream } from "@nats-io/jetstream";
import { connect } from "@nats-io/transport-node";
import pg from "pg";
import { identityOf } from "./identity.js";

export async function run(handle, decode = JSON.parse) {
  const { DATABASE_URL, BROKER_URL, BROKER_STREAM, BROKER_GROUP } = process.env;
  const db = new pg.Client(DATABASE_URL);
  await db.connect();
  const broker = await connect({ servers: BROKER_URL });
  const orders = await jetstream(broker).consumers.get(BROKER_STREAM, BROKER_GROUP);

  for await (const message of await orders.consume()) {
    try {
      await db.query("BEGIN");
      await handle(db, identityOf(message.headers), decode(Buffer.from(message.data)));
      await db.query("COMMIT");
      message.ack();
    } catch (error) {
      console.error("the order failed, and comes again:", error.message);
      await db.query("ROLLBACK");
      message.nak(error instanceof pg.DatabaseError ? 100 : 60_000); // other messages can't be read
    }
  }
}
