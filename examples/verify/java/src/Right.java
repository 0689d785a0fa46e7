/** Right: only the key of the message's ID means that it is a duplicate. */
public class Right {
  public static void main(String[] args) throws Exception {
    Worker.run((db, id, payload) -> {
      var order = Worker.Order.of(payload);
      int claims = Worker.update(db, "INSERT INTO inbox VALUES (?) ON CONFLICT DO NOTHING", id.key());
      int contents = Worker.update(db, "INSERT INTO received VALUES (?, ?, ?) ON CONFLICT DO NOTHING", id.key(), order.sku(), order.units());
      if (claims == 1) {
        Worker.update(db, "UPDATE stock SET units = units - ? WHERE sku = ?", order.units(), order.sku());
      } else if (contents == 1) {
        System.err.println("another order has the ID " + id.key() + "; see the table received");
      }
    });
  }
}
