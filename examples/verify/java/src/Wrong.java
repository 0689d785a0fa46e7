import java.sql.SQLException;

/**
 * Wrong: it takes every unique violation for a duplicate. An order whose change violates another
 * key is acknowledged and lost.
 */
public class Wrong {
  private static final String UNIQUE_VIOLATION = "23505";

  public static void main(String[] args) throws Exception {
    Worker.run((db, id, payload) -> {
      var order = Worker.Order.of(payload);
      try {
        Worker.update(db, "INSERT INTO inbox VALUES (?)", id.key());
        Worker.update(db, "UPDATE stock SET units = units - ? WHERE sku = ?", order.units(), order.sku());
      } catch (SQLException e) {
        if (!UNIQUE_VIOLATION.equals(e.getSQLState())) {
          throw e;
        }
        db.rollback();
      }
    });
  }
}
