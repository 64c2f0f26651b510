# Goroutines compute and allocate while timers run.
# Traits: continues catches-signal
cat > main.go <<'END'
package main

import (
	"crypto/sha256"
	"fmt"
	"os"
	"time"
)

func work(seed byte, results chan<- string) {
	seen := map[[32]byte]int{}
	for {
		data := make([]byte, 1<<20)
		data[0] = seed
		seen[sha256.Sum256(data)] = 1
		os.WriteFile(os.Getenv("BUSY"), nil, 0o644)
		if _, err := os.Stat(os.Getenv("RELEASED")); err == nil {
			results <- fmt.Sprintf("%x", seen)
			return
		}
		time.Sleep(50 * time.Millisecond)
	}
}

func main() {
	results := make(chan string)
	for seed := byte(0); seed < 3; seed++ {
		go work(seed, results)
	}
	fmt.Printf("%s\n%s\n%s\n", <-results, <-results, <-results)
}
END
GOCACHE=$PWD/cache go build -o main main.go
./main | sort
