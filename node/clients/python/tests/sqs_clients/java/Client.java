import java.net.URI;
import java.util.Map;
import software.amazon.awssdk.services.sqs.SqsClient;
import software.amazon.awssdk.services.sqs.model.Message;
import software.amazon.awssdk.services.sqs.model.MessageAttributeValue;

/** Sends a message with the SDK for Java, receives it, and deletes it. */
public class Client {
    public static void main(String[] arguments) {
        try (SqsClient sqs = SqsClient.builder().endpointOverride(URI.create(arguments[0])).build()) {
            String queue = sqs.createQueue(request -> request.queueName("java")).queueUrl();
            MessageAttributeValue ann = MessageAttributeValue.builder().dataType("String").stringValue("ann").build();
            sqs.sendMessage(request -> request
                .queueUrl(queue)
                .messageBody("grüße")
                .messageAttributes(Map.of("from", ann)));
            var received = sqs.receiveMessage(request -> request
                .queueUrl(queue)
                .waitTimeSeconds(5)
                .messageAttributeNames("All"));
            for (Message message : received.messages()) {
                System.out.println(message.body() + " from " + message.messageAttributes().get("from").stringValue());
                sqs.deleteMessage(request -> request.queueUrl(queue).receiptHandle(message.receiptHandle()));
            }
        }
    }
}
