// Right: the unique key decides which worker makes the change.
import { run } from "./worker.js";

await run(async (db, { key }, order) => {
  const claim = await db.query("INSERT INTO inbox VALUES ($1) ON CONFLICT DO NOTHING", [key]);
  const content = await db.query("INSERT INTO received VALUES ($1, $2, $3) ON CONFLICT DO NOTHING", [key, order.sku, order.units]);
  if (claim.rowCount === 0) {
    if (content.rowCount === 1) console.error(`another order has the ID ${key}; see the table received`);
    return;
  }
  await db.query("UPDATE stock SET units = units - $1 WHERE sku = $2", [order.units, order.sku]);
});
