# A pool of threads finds primes, and prints them into a full pipe.
# Traits: continues
cat > Primes.java <<'END'
import java.math.BigInteger;
import java.util.concurrent.Executors;

public class Primes {
  public static void main(String[] arguments) throws Exception {
    var pool = Executors.newFixedThreadPool(2);
    var prime = BigInteger.TEN.pow(20);
    for (int step = 0; step < 50; step++) {
      prime = pool.submit(prime::nextProbablePrime).get();
      System.out.println(prime.toString().repeat(500));
    }
    pool.shutdown();
  }
}
END
java -Xmx64m -XX:TieredStopAtLevel=1 Primes.java | hold | cksum
