// verify_proof.go - verifies a proof of either kind with the packages of Go's checksum database.
//
//	verify_proof KEYS PROOF
//
// It prints the numbers of signatures and, for an event, the place that the leaf has.
package main

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"

	"golang.org/x/mod/sumdb/note"
	"golang.org/x/mod/sumdb/tlog"
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func open(text string, keys note.Verifiers) tlog.Tree {
	n := must(note.Open([]byte(text), keys))
	lines := strings.Split(n.Text, "\n")
	fmt.Println("signatures", len(n.Sigs))
	return tlog.Tree{N: must(strconv.ParseInt(lines[1], 10, 64)), Hash: must(tlog.ParseHash(lines[2]))}
}

func hashes(lines []string) (path []tlog.Hash) {
	for _, line := range lines {
		path = append(path, must(tlog.ParseHash(line)))
	}
	return path
}

func main() {
	var verifiers []note.Verifier
	for _, line := range strings.Split(string(must(os.ReadFile(os.Args[1]))), "\n") {
		if line != "" && line[0] != '#' {
			verifiers = append(verifiers, must(note.NewVerifier(line)))
		}
	}
	keys := note.VerifierList(verifiers...)
	parts := strings.Split(string(must(os.ReadFile(os.Args[2]))), "\n\n")
	head := strings.Split(parts[0], "\n")
	tree := open(parts[len(parts)-2]+"\n\n"+parts[len(parts)-1], keys)
	if head[0] == "sluice/consistency-proof@v1" {
		old := open(parts[1]+"\n\n"+parts[2]+"\n", keys)
		check(tlog.CheckTree(hashes(head[1:]), tree.N, tree.Hash, old.N, old.Hash))
		return
	}
	leaf := must(base64.StdEncoding.DecodeString(strings.TrimPrefix(head[1], "extra ")))
	index := must(strconv.ParseInt(strings.TrimPrefix(head[2], "index "), 10, 64))
	check(tlog.CheckRecord(hashes(head[3:]), tree.N, tree.Hash, index, tlog.RecordHash(leaf)))
	be := binary.BigEndian
	fmt.Printf("place %d-%d-%d\n", be.Uint64(leaf[1:]), be.Uint64(leaf[9:]), be.Uint32(leaf[17:]))
}
