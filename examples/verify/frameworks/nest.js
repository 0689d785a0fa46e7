// A right NestJS worker. By default, NestJS acknowledges a message before it is handled.
import "reflect-metadata";
import { Controller, Module } from "@nestjs/common";
import { NestFactory } from "@nestjs/core";
import { Ctx, EventPattern, Payload, Transport } from "@nestjs/microservices";
import { takeStock } from "./stock.js";

class Orders {
  async placed(order, context) {
    const message = context.getMessage();
    try {
      await takeStock(message.properties.messageId, order);
      context.getChannelRef().ack(message);
    } catch (error) {
      console.error("the order failed, and comes again:", error.message);
      context.getChannelRef().nack(message);
    }
  }
}
class App {}

// In TypeScript, these are decorators.
Payload()(Orders.prototype, "placed", 0);
Ctx()(Orders.prototype, "placed", 1);
EventPattern("order_placed")(Orders.prototype, "placed", Object.getOwnPropertyDescriptor(Orders.prototype, "placed"));
Controller()(Orders);
Module({ controllers: [Orders] })(App);

const options = { urls: [process.env.RABBITMQ_URL], queue: "orders", noAck: false };
const app = await NestFactory.createMicroservice(App, { transport: Transport.RMQ, options });
await app.listen();
