// Wrong: it looks first and inserts later. Two workers both find nothing, and both
// take the stock.
import { run } from "./worker.js";

await run(async (db, { key }, order) => {
  const seen = await db.query("SELECT 1 FROM inbox WHERE id = $1", [key]);
  if (seen.rowCount > 0) return;
  await db.query("UPDATE stock SET units = units - $1 WHERE sku = $2", [order.units, order.sku]);
  await db.query("INSERT INTO inbox VALUES ($1) ON CONFLICT DO NOTHING", [key]);
});
