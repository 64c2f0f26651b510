import java.io.PrintWriter;
import java.math.BigInteger;
import java.util.concurrent.Executors;

/** Finds primes in a pool of threads. The argument is the run time in seconds. */
public class Primes {
  public static void main(String[] arguments) throws Exception {
    var pool = Executors.newFixedThreadPool(2);
    var prime = BigInteger.TEN.pow(30);
    try (var file = new PrintWriter("out/primes")) {
      for (int step = 0; step < Integer.parseInt(arguments[0]) * 10; step++) {
        prime = pool.submit(prime::nextProbablePrime).get();
        file.println(prime);
        Thread.sleep(100);
      }
    }
    pool.shutdown();
  }
}
