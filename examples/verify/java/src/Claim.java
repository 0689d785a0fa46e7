import java.sql.Connection;
import java.sql.SQLException;

/** Right: yekbar.claim keeps the IDs, in the same tables as for Go's workers. */
public class Claim {
  public static void main(String[] args) throws Exception {
    Worker.run((db, id, payload) -> {
      try {
        if (isNew(db, id, payload)) {
          var order = Worker.Order.of(payload);
          Worker.update(db, "UPDATE stock SET units = units - ? WHERE sku = ?", order.units(), order.sku());
        }
      } catch (SQLException e) {
        if (!"YK001".equals(e.getSQLState())) {
          throw e;
        }
        db.rollback();
        var order = Worker.Order.of(payload);
        Worker.update(db, "INSERT INTO received VALUES (?, ?, ?) ON CONFLICT DO NOTHING", id.key(), order.sku(), order.units());
        System.err.println("another order has the ID " + id.key() + "; see the table received");
      }
    });
  }

  static boolean isNew(Connection db, Identity id, byte[] payload) throws SQLException {
    Worker.update(db, "SET LOCAL yekbar.in_transaction = on");
    try (var claim = db.prepareStatement("SELECT yekbar.claim('inventory', ?, ?::bytea, source => ?)")) {
      claim.setString(1, id.id());
      claim.setBytes(2, payload);
      claim.setString(3, id.source());
      var result = claim.executeQuery();
      result.next();
      return result.getBoolean(1);
    }
  }
}
