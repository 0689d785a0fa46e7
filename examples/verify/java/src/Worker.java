import com.google.gson.Gson;
import com.google.gson.JsonParseException;
import io.nats.client.Nats;
import java.nio.charset.StandardCharsets;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.time.Duration;

/**
 * Receives orders from NATS JetStream. Each one is handled in a transaction, and acknowledged
 * after COMMIT. A lost connection to the database ends the process.
 */
final class Worker {
  record Order(String sku, int units) {
    static Order of(byte[] payload) {
      return new Gson().fromJson(new String(payload, StandardCharsets.UTF_8), Order.class);
    }
  }

  interface Handler {
    void handle(Connection db, Identity id, byte[] payload) throws SQLException;
  }

  static void run(Handler handler) throws Exception {
    var env = System.getenv();
    try (var db = DriverManager.getConnection(env.get("DATABASE_JDBC_URL"));
        var broker = Nats.connect(env.get("BROKER_URL"))) {
      db.setAutoCommit(false);
      var orders = broker.getConsumerContext(env.get("BROKER_STREAM"), env.get("BROKER_GROUP"));
      while (true) {
        var message = orders.next();
        if (message == null) {
          continue;
        }
        try {
          handler.handle(db, Identity.of(message.getHeaders()), message.getData());
          db.commit();
          message.ack();
        } catch (SQLException e) {
          System.err.println("the order failed, and comes again: " + e.getMessage());
          db.rollback();
          message.nakWithDelay(Duration.ofMillis(100));
        } catch (IllegalArgumentException | JsonParseException e) {
          System.err.println("message " + message.metaData().streamSequence() + " can't be read, and stays in the stream: " + e.getMessage());
          db.rollback();
          message.nakWithDelay(Duration.ofMinutes(1));
        }
      }
    }
  }

  /** Executes a statement, and returns how many rows it has changed. */
  static int update(Connection db, String sql, Object... values) throws SQLException {
    try (var statement = db.prepareStatement(sql)) {
      for (int i = 0; i < values.length; i++) {
        statement.setObject(i + 1, values[i]);
      }
      return statement.executeUpdate();
    }
  }
}
