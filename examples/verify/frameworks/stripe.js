// A right endpoint for Stripe. It answers after COMMIT, and with 500 after an error.
import express from "express";
import Stripe from "stripe";
import { takeStock } from "./stock.js";

const app = express();

app.post("/webhook", express.raw({ type: "application/json" }), async (request, response) => {
  let event;
  try {
    event = Stripe.webhooks.constructEvent(request.body, request.get("Stripe-Signature"), process.env.STRIPE_WEBHOOK_SECRET);
  } catch {
    return response.sendStatus(400);
  }
  if (event.type === "checkout.session.completed") {
    await takeStock(event.id, event.data.object.metadata);
  }
  response.sendStatus(200);
});

app.listen(process.env.PORT, "127.0.0.1");
