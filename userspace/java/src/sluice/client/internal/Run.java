package sluice.client.internal;

import java.security.SecureRandom;
import sluice.client.internal.WireProto.Hello;

/** Lets the nodes track a producer over all its connections: see Hello.run in wire.proto. Any thread may use it. */
public final class Run {
    private long number;
    private long stored;

    public Run() {
        begin();
    }

    /** Also after events were given up, so that their time does not count as watched. */
    public synchronized void begin() {
        number = new SecureRandom().nextLong() >>> 2;
        stored = 0;
    }

    public synchronized void onReceipt(WireProto.Receipt receipt) {
        if (receipt.getAccepted() > 0) {
            stored = Math.max(stored, receipt.getRequest());
        }
    }

    public synchronized boolean hasStored() {
        return stored > 0;
    }

    synchronized Hello.Builder addTo(Hello.Builder hello) {
        return hello.getHistory() ? hello : hello.setRun(number).setStored(stored);
    }
}
