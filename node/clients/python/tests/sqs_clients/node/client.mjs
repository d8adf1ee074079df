// Sends a message with the SDK for JavaScript. sqs-consumer receives it, and deletes it when the handler has done its
// work: at the second attempt.
import { rejects } from "node:assert/strict";
import { CreateQueueCommand, SendMessageCommand, SQSClient } from "@aws-sdk/client-sqs";
import { Consumer } from "sqs-consumer";

const sqs = new SQSClient({ endpoint: new URL(process.argv[2]).href });
const { QueueUrl } = await sqs.send(new CreateQueueCommand({ QueueName: "node" }));
const MessageAttributes = { from: { DataType: "String", StringValue: "ann" } };
await sqs.send(new SendMessageCommand({ QueueUrl, MessageBody: "grüße", MessageAttributes }));
const tooLate = new SendMessageCommand({ QueueUrl, MessageBody: "b", DelaySeconds: 901 });
await rejects(sqs.send(tooLate), { name: "InvalidParameterValue" });

let attempts = 0;
const consumer = Consumer.create({
  sqs,
  queueUrl: QueueUrl,
  messageAttributeNames: ["All"],
  terminateVisibilityTimeout: true,
  handleMessage: async (message) => {
    attempts += 1;
    if (attempts === 1) throw new Error("not yet");
    console.log(`${message.Body} from ${message.MessageAttributes.from.StringValue}`);
    return message;
  },
});
consumer.on("message_processed", () => consumer.stop());
consumer.on("error", (error) => {
  throw error;
});
consumer.start();
