// SPDX-License-Identifier: Apache-2.0
import jakarta.jms.Connection;
import jakarta.jms.Session;
import jakarta.jms.TextMessage;
import java.util.Collections;
import java.util.Scanner;
import java.util.StringJoiner;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.activemq.broker.BrokerService;
import org.apache.activemq.broker.region.Queue;
import org.apache.activemq.broker.region.policy.PolicyEntry;
import org.apache.activemq.broker.region.policy.PolicyMap;
import org.apache.activemq.command.ActiveMQQueue;

/** ActiveMQ with its usual store. Arguments: URL, directory. Answers each line of its input with one line. */
public final class Broker {
    public static void main(String[] arguments) throws Exception {
        BrokerService broker = new BrokerService();
        broker.setUseJmx(false);
        broker.setAdvisorySupport(false);
        PolicyEntry policy = new PolicyEntry();
        policy.setMaxBrowsePageSize(100_000); // A browser would otherwise see only the first 400 messages.
        broker.setDestinationPolicy(new PolicyMap());
        broker.getDestinationPolicy().setDefaultEntry(policy);
        broker.setDataDirectory(arguments[1]);
        broker.addConnector(arguments[0] + "?transport.reuseAddress=true");
        broker.start();
        Connection connection = new ActiveMQConnectionFactory(arguments[0]).createConnection();
        connection.start();
        Session session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
        System.out.println("ready");
        for (Scanner input = new Scanner(System.in); input.hasNextLine();) {
            String[] words = input.nextLine().split(" ");
            StringJoiner answer = new StringJoiner(" ");
            switch (words[0]) {
                case "prepared" -> answer.add("" + broker.getBroker().getPreparedTransactions(null).length);
                case "put" ->
                    session.createProducer(session.createQueue(words[1])).send(session.createTextMessage(words[2]));
                case "purge" -> ((Queue) broker.getDestination(new ActiveMQQueue(words[1]))).purge();
                case "take" -> {
                    var consumer = session.createConsumer(session.createQueue(words[1]));
                    if (consumer.receive(500) instanceof TextMessage message) answer.add(message.getText());
                    consumer.close();
                }
                case "browse" -> {
                    var browser = session.createBrowser(session.createQueue(words[1]));
                    for (Object message : Collections.list((java.util.Enumeration<?>) browser.getEnumeration())) {
                        answer.add(((TextMessage) message).getText());
                    }
                    browser.close();
                }
                default -> throw new IllegalArgumentException(words[0]);
            }
            System.out.println(answer);
        }
        Runtime.getRuntime().halt(0);
    }
}
