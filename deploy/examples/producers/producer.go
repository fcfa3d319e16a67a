// Producer sends the events on its standard input, one JSON object a line, to a Sluice cluster:
//
//	go run producer.go https://node1:7480 https://node2:7480 https://node3:7480 < events.ndjson
//
// It repeats a batch, at one node after the other, until a node confirms it. That is safe,
// because Sluice recognises the events that it has stored. SLUICE_TOKEN may have a token.
// With SLUICE_RETRY=forever, it never gives up.
package main

import (
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"regexp"
	"strings"
	"time"
)

const (
	batchEvents  = 500
	readBytes    = 64 * 1024       // keeps a batch well below the limit of a request
	answerWithin = 5 * time.Second // a node that hangs closes no connection
	giveUpAfter  = 2 * time.Minute
	firstPause   = 125 * time.Millisecond
	longestPause = 2 * time.Second
)

type producer struct {
	client  http.Client
	nodes   []string
	current int // the node that gets the next request
	refused int // events that no repeat would store
}

// post makes one attempt, and returns the status and the body of the answer.
func (p *producer) post(body, key string) (int, []byte, error) {
	// With shipper=true, the status alone says whether anything is left to repeat.
	url := p.nodes[p.current] + "/ingest?shipper=true"
	request, err := http.NewRequest("POST", url, strings.NewReader(body))
	if err != nil {
		return 0, nil, err
	}
	request.Header.Set("Content-Type", "application/x-ndjson")
	request.Header.Set("Idempotency-Key", key)
	if token := os.Getenv("SLUICE_TOKEN"); token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	response, err := p.client.Do(request)
	if err != nil {
		return 0, nil, err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	return response.StatusCode, answer, err
}

// send returns nil when each event is on disk, or was refused for good and reported.
func (p *producer) send(events []string) error {
	// Events without ids get theirs from this key, which tells a repeat from an equal batch.
	random := make([]byte, 16)
	if _, err := rand.Read(random); err != nil {
		return err
	}
	key := hex.EncodeToString(random)
	body := strings.Join(events, "\n")
	pause := firstPause
	forever := os.Getenv("SLUICE_RETRY") == "forever"
	for begun := time.Now(); forever || time.Since(begun) < giveUpAfter; {
		status, answer, err := p.post(body, key)
		switch {
		case err != nil:
			log.Printf("%s: %v; trying again", p.nodes[p.current], err)
		case status == 200 || status == 422:
			return p.reportRefusals(answer)
		case status == 408 || status == 429 || status >= 500:
			log.Printf("%s: status %d; trying again", p.nodes[p.current], status)
		default:
			return fmt.Errorf("status %d: %s", status, answer)
		}
		p.current = (p.current + 1) % len(p.nodes)
		time.Sleep(pause)
		if pause < longestPause {
			pause *= 2
		}
	}
	return fmt.Errorf("no node has confirmed the batch in %v", giveUpAfter)
}

func (p *producer) reportRefusals(answer []byte) error {
	var receipt struct {
		Events []struct{ ID, Status, Reason string }
	}
	if err := json.Unmarshal(answer, &receipt); err != nil {
		return err
	}
	for _, event := range receipt.Events {
		if event.Status == "refused" {
			log.Printf("refused %q: %s", event.ID, event.Reason)
			p.refused++
		}
	}
	return nil
}

// sendLines sends the lines that are complete after each read, so that none waits for later ones.
func (p *producer) sendLines(input io.Reader) error {
	buffer := make([]byte, readBytes)
	unfinished := ""
	for {
		n, readErr := input.Read(buffer)
		lines := strings.Split(unfinished+string(buffer[:n]), "\n")
		lines, unfinished = lines[:len(lines)-1], lines[len(lines)-1]
		if readErr == io.EOF && unfinished != "" {
			lines = append(lines, unfinished)
		}
		for len(lines) > 0 {
			batch := lines
			if len(batch) > batchEvents {
				batch = batch[:batchEvents]
			}
			if err := p.send(batch); err != nil {
				return err
			}
			lines = lines[len(batch):]
		}
		if readErr == io.EOF {
			return nil
		}
		if readErr != nil {
			return readErr
		}
	}
}

func main() {
	if len(os.Args) < 2 {
		log.Fatal("usage: producer URL... < events.ndjson")
	}
	private := regexp.MustCompile(`^(https://|http://(localhost|127(\.\d+){3}|\[::1\])(:\d+)?/?$)`)
	for _, url := range os.Args[1:] {
		if os.Getenv("SLUICE_TOKEN") != "" && !private.MatchString(url) {
			log.Fatalf("the token would reach %s in clear text: use https", url)
		}
	}
	p := producer{client: http.Client{Timeout: answerWithin}, nodes: os.Args[1:]}
	if err := p.sendLines(os.Stdin); err != nil {
		log.Fatal(err)
	}
	if p.refused > 0 {
		log.Fatalf("refused events: %d", p.refused)
	}
}
