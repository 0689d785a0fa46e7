// Takes the stock of an order once, for the NestJS worker and the Stripe endpoint. A lost
// connection to the database ends the process.
import pg from "pg";

const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL });

export async function takeStock(id, { sku, units }) {
  const db = await pool.connect();
  try {
    await db.query("BEGIN");
    const claim = await db.query("INSERT INTO inbox VALUES ($1) ON CONFLICT DO NOTHING", [id]);
    if (claim.rowCount === 1) {
      await db.query("UPDATE stock SET units = units - $1 WHERE sku = $2", [units, sku]);
    }
    await db.query("COMMIT");
  } catch (error) {
    await db.query("ROLLBACK");
    throw error;
  } finally {
    db.release();
  }
}
