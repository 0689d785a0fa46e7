// Right: yekbar.claim keeps the IDs, in the same tables as for Go's workers.
import { run } from "./worker.js";

async function takeStock(db, { source, id }, payload) {
  await db.query("SET LOCAL yekbar.in_transaction = on");
  // Without ::bytea, the server would read the payload as text, and refuse a binary one.
  const claim = await db.query("SELECT yekbar.claim('inventory', $1, $2::bytea, source => $3) AS is_new", [id, payload, source]);
  if (claim.rows[0].is_new) {
    const order = JSON.parse(payload);
    await db.query("UPDATE stock SET units = units - $1 WHERE sku = $2", [order.units, order.sku]);
  }
}

async function handle(db, identity, payload) {
  try {
    await takeStock(db, identity, payload);
  } catch (error) {
    if (error.code !== "YK001") throw error;
    await db.query("ROLLBACK AND CHAIN");
    const order = JSON.parse(payload);
    await db.query("INSERT INTO received VALUES ($1, $2, $3) ON CONFLICT DO NOTHING", [identity.key, order.sku, order.units]);
    console.error(`another order has the ID ${identity.key}; see the table received`);
  }
}

await run(handle, (payload) => payload);
