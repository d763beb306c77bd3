module cairn.test/conformance

go 1.26

require (
	go.etcd.io/etcd/tests/v3 v3.7.1
	go.etcd.io/etcd/v3 v3.7.1
)
