package shop;

import com.fasterxml.jackson.core.JsonProcessingException;
import com.fasterxml.jackson.databind.ObjectMapper;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.listener.DefaultErrorHandler;
import org.springframework.messaging.handler.annotation.Header;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.util.backoff.FixedBackOff;

/** A right Spring worker for Kafka. */
@SpringBootApplication
public class Shop {
  record Order(String sku, int units) {}

  private final JdbcTemplate db;

  Shop(JdbcTemplate db) {
    this.db = db;
  }

  public static void main(String[] args) {
    SpringApplication.run(Shop.class, args);
  }

  /** The default handler tries ten times without a pause, and then drops the message. */
  @Bean
  static DefaultErrorHandler errorHandler() {
    return new DefaultErrorHandler(new FixedBackOff(1000, FixedBackOff.UNLIMITED_ATTEMPTS));
  }

  @Transactional
  @KafkaListener(topics = "orders", groupId = "inventory")
  public void orderPlaced(String payload, @Header("ce_id") String id) throws JsonProcessingException {
    var order = new ObjectMapper().readValue(payload, Order.class);
    if (db.update("INSERT INTO inbox VALUES (?) ON CONFLICT DO NOTHING", id) == 1) {
      db.update("UPDATE stock SET units = units - ? WHERE sku = ?", order.units(), order.sku());
    }
  }
}
