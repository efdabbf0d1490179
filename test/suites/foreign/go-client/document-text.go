// The JSON documents of `npm run bench -- documents`. Like pods, they share their field names, the
// documents of a workload share most values, and each has identifiers of its own. They are
// synthetic: Brotli shrinks one of 8 KB to about a third.
package main

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"time"
)

const (
	documentsPrefix      = "/registry/documents/"
	documentsPerWorkload = 10
	documentBytesMin     = 512
)

var vocabulary = strings.Fields(`account agent api audit auth backend batch billing broker cache canary
	catalog checkout client cluster config consumer database debug delivery edge event export feature
	frontend gateway health image index ingest inventory ledger limit log mail metrics mirror monitor
	network order payment policy pool primary profile proxy queue region replica report retry router
	scheduler search secret server session shard storage stream timeout token trace upload user worker`)

// In these templates, $w is a word, $W a word in upper case, $n a number and $h eight hexadecimal
// digits, all chosen by the workload. $x, $d and $t are hexadecimal digits, a number and a time,
// chosen by the document and its version.
const documentHead = `"uid":"$x-$x-$x$x","creationTimestamp":"$t","labels":{"app":"$w-$w",` +
	`"tier":"$w","pod-template-hash":"$h"}},"spec":{"nodeName":"node-$d","parts":[`

var documentParts = []string{
	`{"name":"$w-$w","image":"registry.example.com/$w/$w:v$n","imagePullPolicy":"IfNotPresent",` +
		`"args":["--$w-$w=$n","--$w=$w"],"ports":[{"name":"$w","containerPort":$n,"protocol":"TCP"}],` +
		`"resources":{"limits":{"cpu":"$nm","memory":"$nMi"},"requests":{"cpu":"$nm","memory":"$nMi"}}}`,
	`{"env":[{"name":"$W_$W_URL","value":"https://$w-$w.$w.svc.cluster.local:$n"},` +
		`{"name":"$W_$W","value":"$n"},` +
		`{"name":"$W_TOKEN","valueFrom":{"secretKeyRef":{"name":"$w-$h","key":"$w"}}}]}`,
	`{"volumeMounts":[{"name":"$w-$w","mountPath":"/var/lib/$w/$w"},{"name":"kube-api-access-$x",` +
		`"readOnly":true,"mountPath":"/var/run/secrets/kubernetes.io/serviceaccount"}]}`,
	`{"readinessProbe":{"httpGet":{"path":"/$w/$w","port":$n,"scheme":"HTTP"},"timeoutSeconds":1,` +
		`"periodSeconds":10,"successThreshold":1,"failureThreshold":3}}`,
	`{"type":"$w-$w","status":"True","lastProbeTime":null,"lastTransitionTime":"$t"}`,
	`{"name":"$w","state":{"running":{"startedAt":"$t"}},"ready":true,"restartCount":$d,` +
		`"imageID":"registry.example.com/$w/$w@sha256:$h$h$h$h$h$h$h$h",` +
		`"containerID":"containerd://$x$x$x$x$x$x$x$x"}`,
	`{"manager":"$w-controller","operation":"Update","apiVersion":"v1","time":"$t",` +
		`"fieldsType":"FieldsV1","fieldsV1":{"f:metadata":{"f:labels":{".":{},"f:$w":{},"f:$w":{}},` +
		`"f:ownerReferences":{".":{},"k:{\"uid\":\"$h-$h-$h$h\"}":{}}},"f:spec":{"f:$w":{}}}}`,
}

// Documents are numbered in the order of their keys.
type documentSet struct {
	count, bytes, namespaces int
	// If it is not empty, it replaces the synthetic values, and bytes is their mean size.
	recorded [][]byte
}

// readValues reads a file in which each value follows its length, as four little-endian bytes.
func readValues(path string) (values [][]byte) {
	if path == "" {
		return nil
	}
	for rest := must(os.ReadFile(path)); len(rest) > 0; {
		end := 4 + binary.LittleEndian.Uint32(rest)
		values, rest = append(values, rest[4:end]), rest[end:]
	}
	return values
}

func (set documentSet) namespaceOf(n int) int { return n * set.namespaces / set.count }

func (set documentSet) firstOf(namespace int) int {
	return (namespace*set.count + set.namespaces - 1) / set.namespaces
}

func namespacePrefix(namespace int) string {
	return fmt.Sprintf("%steam-%06d/", documentsPrefix, namespace)
}

func (set documentSet) key(n int) string {
	return fmt.Sprintf("%sdocument-%09d", namespacePrefix(set.namespaceOf(n)), n)
}

// value is the same in every run. A synthetic one has exactly set.bytes bytes.
func (set documentSet) value(n, version int) []byte {
	if len(set.recorded) > 0 {
		return set.recorded[(n+version)%len(set.recorded)]
	}
	workload := rand.New(rand.NewPCG(uint64(n/documentsPerWorkload), 0))
	own := rand.New(rand.NewPCG(uint64(n), uint64(version)))
	text := fmt.Appendf(make([]byte, 0, set.bytes+documentBytesMin),
		`{"apiVersion":"example.com/v1","kind":"Document","metadata":{"name":"document-%09d",`+
			`"namespace":"team-%06d","generation":%d,`, n, set.namespaceOf(n), version)
	text = append(expand(text, documentHead, workload, own), "{}"...)
	const beforeNote, afterNote = `],"note":"`, `"}}`
	for {
		longer := expand(append(text, ','), documentParts[workload.IntN(len(documentParts))], workload, own)
		if len(longer)+len(beforeNote)+len(afterNote) > set.bytes {
			break
		}
		text = longer
	}
	text = append(text, beforeNote...)
	for len(text) < set.bytes {
		text = expand(text, "$w ", workload, own)
	}
	return append(text[:set.bytes-len(afterNote)], afterNote...)
}

func expand(text []byte, template string, workload, own *rand.Rand) []byte {
	for {
		literal, rest, found := strings.Cut(template, "$")
		text = append(text, literal...)
		if !found {
			return text
		}
		switch rest[0] {
		case 'w':
			text = append(text, vocabulary[workload.IntN(len(vocabulary))]...)
		case 'W':
			text = append(text, strings.ToUpper(vocabulary[workload.IntN(len(vocabulary))])...)
		case 'n':
			text = strconv.AppendInt(text, 1+workload.Int64N(9000), 10)
		case 'h':
			text = strconv.AppendUint(text, uint64(workload.Uint32()|1<<28), 16)
		case 'x':
			text = strconv.AppendUint(text, uint64(own.Uint32()|1<<28), 16)
		case 'd':
			// Three digits always, so that all versions of a document have the same parts.
			text = strconv.AppendInt(text, 100+own.Int64N(900), 10)
		case 't':
			text = time.Unix(1_780_000_000+own.Int64N(3_000_000), 0).UTC().AppendFormat(text, time.RFC3339)
		}
		template = rest[1:]
	}
}
