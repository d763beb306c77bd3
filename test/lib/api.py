"""The messages and methods of api/*.proto, generated on import, and builders for common requests.

`pb.PutRequest(key=b'a')` is a message. field() and fields() work on the wire format, for invalid or foreign messages.
"""
import subprocess
import types

from google.protobuf import descriptor_pb2, message_factory

from cairn_test import ROOT

KV, LEASE, AUTH, CLUSTER, MAINTENANCE = (f'/etcdserverpb.{name}/' for name in ('KV', 'Lease', 'Auth', 'Cluster', 'Maintenance'))
LOCK, ELECTION, HEALTH, WATCH = '/v3lockpb.Lock/', '/v3electionpb.Election/', '/grpc.health.v1.Health/', '/etcdserverpb.Watch/Watch'
PROTOS = ['kv', 'watch', 'lease', 'auth', 'cluster', 'maintenance', 'v3lockpb', 'v3electionpb', 'health', 'top']

_files = descriptor_pb2.FileDescriptorSet.FromString(subprocess.check_output(
    ['protoc', '--include_imports', '-o/dev/stdout', *(f'{name}.proto' for name in PROTOS)], cwd=ROOT / 'api')).file
_classes = message_factory.GetMessages(_files)
pb = types.SimpleNamespace(**{name.rpartition('.')[2]: cls for name, cls in _classes.items()})
# path: (request class, response class, whether the server streams)
METHODS = {f'/{file.package}.{service.name}/{m.name}': (_classes[m.input_type[1:]], _classes[m.output_type[1:]], m.server_streaming)
           for file in _files for service in file.service for m in service.method}



def encode(message):
    """Returns a message in the wire format. Bytes are returned as they are."""
    return message if isinstance(message, bytes) else message.SerializeToString()


def compare(key, end=b'', target='VERSION', result='GREATER', **operand):
    return pb.Compare(key=key, range_end=end, target=target, result=result, **operand)


def op_range(key, end=b'', **options):
    return pb.RequestOp(request_range=dict(key=key, range_end=end, **options))


def op_put(key, value, **options):
    return pb.RequestOp(request_put=dict(key=key, value=value, **options))


def op_delete(key, end=b'', **options):
    return pb.RequestOp(request_delete_range=dict(key=key, range_end=end, **options))


def op_txn(request):
    return pb.RequestOp(request_txn=request)


def txn(compares=(), success=(), failure=()):
    return pb.TxnRequest(compare=compares, success=success, failure=failure)


def tree(op, *widths):
    """Returns operations that contain `op` as many times as the product of `widths`, in nested transactions."""
    ops = [op] * widths[-1]
    for width in reversed(widths[:-1]):
        ops = [op_txn(txn(success=ops))] * width
    return ops


def create_watch(key, end=b'', **options):
    return pb.WatchRequest(create_request=dict(key=key, range_end=end, **options))


def varint(value):
    out = bytearray()
    while value >= 128:
        out.append(value & 127 | 128)
        value >>= 7
    return bytes([*out, value])


def field(number, value):
    """Encodes one field: an int as a varint, bytes as length-delimited."""
    if isinstance(value, int):
        return varint(number << 3) + varint(value % (1 << 64))
    return varint(number << 3 | 2) + varint(len(value)) + value


def fields(data):
    """Decodes a message into [(field number, value)]. Numbers are unsigned. Groups are not supported."""
    at, out = 0, []

    def take(length):
        nonlocal at
        at += length
        assert at <= len(data), 'truncated message'
        return data[at - length:at]

    def number():
        n = shift = 0
        while (byte := take(1)[0]) >= 128:
            n, shift = n | (byte & 127) << shift, shift + 7
        return n | byte << shift

    while at < len(data):
        key, kind = divmod(number(), 8)
        assert kind in (0, 1, 2, 5), kind
        out.append((key, number() if kind == 0 else take(number()) if kind == 2 else int.from_bytes(take(8 if kind == 1 else 4), 'little')))
    return out
