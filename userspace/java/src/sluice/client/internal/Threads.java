package sluice.client.internal;

/** Creates the client's threads. All of them are daemons, and an interrupt ends their task. */
public final class Threads {
    /** The work of a thread. */
    public interface Task {
        void run() throws InterruptedException;
    }

    private Threads() { }

    public static Thread create(String name, Task task) {
        Thread thread = new Thread(() -> {
            try {
                task.run();
            } catch (InterruptedException e) {
                Thread.currentThread().interrupt();
            }
        }, "sluice-" + name);
        thread.setDaemon(true);
        return thread;
    }

    /** Removes a shutdown hook, unless the JVM is already running its hooks. */
    public static void removeHook(Thread hook) {
        try {
            Runtime.getRuntime().removeShutdownHook(hook);
        } catch (IllegalStateException expected) {
            // The program closes a client from its own shutdown hook.
        }
    }

    /** Adds a shutdown hook, unless the JVM is already running its hooks. */
    public static void addHook(Thread hook) {
        try {
            Runtime.getRuntime().addShutdownHook(hook);
        } catch (IllegalStateException expected) {
            // The program opens a client in its own shutdown hook.
        }
    }
}
