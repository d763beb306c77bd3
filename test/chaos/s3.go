package main

// A minimal S3 server over the repository's directory, so that the faults of that disk become errors and delays of S3.
// It checks no signatures. test/interop/s3_test.py runs against real servers.

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log"
	"net"
	"net/http"
	"net/url"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	s3Address   = clientAddress + ":9000"
	s3URL       = "s3://bucket?endpoint=https://" + s3Address
	s3PageNames = 1000
)

var s3Environment = []string{"AWS_ACCESS_KEY_ID=key", "AWS_SECRET_ACCESS_KEY=secret", "AWS_CA_BUNDLE=" + certFile("s3-ca")}

type s3Server struct {
	dir        string
	delayNanos atomic.Int64 // of each response
	mutex      sync.RWMutex // makes each request atomic
}

func startS3(dir string) (*s3Server, error) {
	ca, err := issueCertificate(nil, "s3-ca")
	if err != nil {
		return nil, err
	}
	cert, err := issueCertificate(ca, "s3", net.ParseIP(clientAddress))
	if err != nil {
		return nil, err
	}
	listener, err := tls.Listen("tcp", s3Address, &tls.Config{Certificates: []tls.Certificate{*cert}})
	if err != nil {
		return nil, err
	}
	s := &s3Server{dir: dir}
	go (&http.Server{Handler: s, ErrorLog: log.New(io.Discard, "", 0)}).Serve(listener)
	return s, nil
}

func (s *s3Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := s.execute(r)
	time.Sleep(time.Duration(s.delayNanos.Load())) // a request that times out has still taken effect
	switch {
	case errors.Is(err, fs.ErrExist):
		http.Error(w, "<Error><Code>PreconditionFailed</Code></Error>", http.StatusPreconditionFailed)
	case errors.Is(err, fs.ErrNotExist):
		http.Error(w, "<Error><Code>NoSuchKey</Code></Error>", http.StatusNotFound)
	case err != nil:
		http.Error(w, "<Error><Code>ServiceUnavailable</Code></Error>", http.StatusServiceUnavailable)
	default:
		w.Header().Set("Content-Length", fmt.Sprint(len(body)))
		w.Write(body)
	}
}

func (s *s3Server) execute(r *http.Request) ([]byte, error) {
	content, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	bucket, err := os.OpenRoot(s.dir)
	if err != nil {
		return nil, errors.New("the repository is missing")
	}
	defer bucket.Close()
	lock := sync.Locker(&s.mutex)
	if r.Method == http.MethodGet {
		lock = s.mutex.RLocker()
	}
	lock.Lock()
	defer lock.Unlock()
	switch _, name, _ := strings.Cut(r.URL.Path[1:], "/"); {
	case r.Method == http.MethodPut:
		return nil, putObject(bucket, name, content)
	case r.Method == http.MethodDelete:
		return nil, bucket.RemoveAll(name)
	case name == "":
		return listObjects(bucket.FS(), r.URL.Query())
	default:
		return bucket.ReadFile(name)
	}
}

// putObject never replaces an object. The backup monitor reads the directory, and must not see a partial one.
func putObject(bucket *os.Root, name string, content []byte) error {
	const partial = ".partial"
	defer bucket.Remove(partial)
	if err := errors.Join(bucket.MkdirAll(path.Dir(name), 0o700), bucket.WriteFile(partial, content, 0o600)); err != nil {
		return err
	}
	return bucket.Link(partial, name)
}

// listObjects implements ListObjectsV2. The continuation token is the last name of the previous page.
func listObjects(bucket fs.FS, query url.Values) ([]byte, error) {
	prefix, token := query.Get("prefix"), query.Get("continuation-token")
	var names []string
	err := fs.WalkDir(bucket, ".", func(name string, entry fs.DirEntry, err error) error {
		rest, matches := strings.CutPrefix(name, prefix)
		if err != nil || entry.IsDir() || !matches || name <= cmp.Or(token, query.Get("start-after")) {
			return err
		}
		if dir, _, isBelow := strings.Cut(rest, "/"); isBelow && query.Has("delimiter") {
			name = prefix + dir + "/"
		}
		if name != token {
			names = append(names, name)
		}
		return nil
	})
	slices.Sort(names)
	names = slices.Compact(names)
	page := fmt.Appendf(nil, "<ListBucketResult><IsTruncated>%t</IsTruncated>", len(names) > s3PageNames)
	if len(names) > s3PageNames {
		names = names[:s3PageNames]
		page = fmt.Appendf(page, "<NextContinuationToken>%s</NextContinuationToken>", names[s3PageNames-1])
	}
	for _, name := range names {
		if strings.HasSuffix(name, "/") {
			page = fmt.Appendf(page, "<CommonPrefixes><Prefix>%s</Prefix></CommonPrefixes>", name)
		} else if info, err := fs.Stat(bucket, name); err != nil {
			return nil, err
		} else {
			page = fmt.Appendf(page, "<Contents><Key>%s</Key><Size>%d</Size></Contents>", name, info.Size())
		}
	}
	return append(page, "</ListBucketResult>"...), err
}
