"""SCRAM is checked against an independent client (scramp) and RFC 7677, and rejects invalid logins."""

from __future__ import annotations

import datetime
import secrets
from base64 import b64encode
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519
from cryptography.x509.oid import NameOID
from hypothesis import given
from hypothesis import strategies as some
from scramp import ScramClient

from duckraft.engine.access.verifiers import ITERATIONS, Verifier
from duckraft.engine.errors import Error, NotSupportedError, OperationalError
from duckraft.proxy import authentication
from duckraft.proxy.authentication import SCRAM, SCRAM_PLUS, Authentication, Exchange, certificate_hash

ADA = Verifier.of("secret")
AUTHENTICATION = Authentication({"ada": ADA}.get, b"server's secret")
BOUND = Authentication({"ada": ADA}.get, b"server's secret", certificate_hash=b"hash of the certificate")


def log_in(exchange: Exchange, password: str, *, seen_hash: bytes | None = None) -> str:
    """Log in with scramp's client, and return the mechanism that it chose."""
    binding = None if seen_hash is None else ("tls-server-end-point", seen_hash)
    client = ScramClient(list(exchange.mechanisms), "whoever", password, channel_binding=binding)
    answer = exchange.first(client.mechanism_name, client.get_client_first().encode())
    client.set_server_first(answer.decode())
    client.set_server_final(exchange.final(client.get_client_final().encode()).decode())
    return str(client.mechanism_name)


def refusal(exchange: Exchange, password: str) -> tuple[str, str]:
    with pytest.raises(OperationalError) as caught:
        log_in(exchange, password)
    return caught.value.sqlstate, caught.value.message


def test_the_correct_password_gives_mutual_authentication() -> None:
    assert log_in(AUTHENTICATION.exchange("ada"), "secret") == SCRAM


def test_a_wrong_password_and_an_unknown_user_are_refused_alike() -> None:
    sqlstate, message = refusal(AUTHENTICATION.exchange("ada"), "wrong")
    assert (sqlstate, message) == ("28P01", 'password authentication failed for user "ada"')
    for password in ("secret", "wrong"):
        assert refusal(AUTHENTICATION.exchange("eve"), password) == (sqlstate, message.replace("ada", "eve"))


def test_unknown_users_have_salts_like_real_ones() -> None:
    def salt_and_iterations(user: str, secret: bytes = b"a") -> list[bytes]:
        first = Authentication({"ada": Verifier.of("secret")}.get, secret).exchange(user)
        return first.first(SCRAM, b"n,,n=,r=abc").split(b",")[1:]

    eve = salt_and_iterations("eve")
    assert salt_and_iterations("eve") == eve
    assert salt_and_iterations("mallory") != eve
    assert salt_and_iterations("eve", b"b") != eve
    assert [len(part) for part in salt_and_iterations("ada")] == [len(part) for part in eve]
    assert eve[1] == b"i=%d" % ITERATIONS


def test_the_example_of_rfc_7677(monkeypatch: pytest.MonkeyPatch) -> None:
    server_nonce = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0"
    monkeypatch.setattr(
        authentication, "b64encode", lambda data: server_nonce.encode() if data == b"n" else b64encode(data)
    )
    monkeypatch.setattr(secrets, "token_bytes", lambda _: b"n")
    verifier = Verifier.of("pencil", 4096, b"[m\x99h\x9d\x125\x8e\xec\xa0K\x14\x126\xfa\x81")
    exchange = Authentication({"user": verifier}.get, b"").exchange("user")
    assert exchange.first(SCRAM, b"n,,n=user,r=rOprNGfwEbeRWgbNEkqO") == (
        b"r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096"
    )
    proof = b"p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="
    assert exchange.final(b"c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0," + proof) == (
        b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="
    )


def test_a_proof_is_good_for_one_exchange() -> None:
    client = ScramClient([SCRAM], "ada", "secret")
    exchange = AUTHENTICATION.exchange("ada")
    client_first = client.get_client_first().encode()
    client.set_server_first(exchange.first(SCRAM, client_first).decode())
    client_final = client.get_client_final().encode()
    another = AUTHENTICATION.exchange("ada")
    another.first(SCRAM, client_first)
    with pytest.raises(OperationalError, match="a different exchange"):
        another.final(client_final)
    exchange.final(client_final)
    with pytest.raises(OperationalError, match="malformed"):
        exchange.final(client_final)


def test_channel_binding_is_used_if_both_sides_support_it() -> None:
    exchange = BOUND.exchange("ada", is_encrypted=True)
    assert exchange.mechanisms == (SCRAM_PLUS, SCRAM)
    assert log_in(exchange, "secret", seen_hash=b"hash of the certificate") == SCRAM_PLUS
    assert log_in(BOUND.exchange("ada", is_encrypted=True), "secret") == SCRAM
    assert BOUND.exchange("ada").mechanisms == (SCRAM,)


def test_a_man_in_the_middle_is_detected() -> None:
    with pytest.raises(OperationalError) as caught:
        log_in(BOUND.exchange("ada", is_encrypted=True), "secret", seen_hash=b"hash of another")
    assert caught.value.sqlstate == "28000"
    with pytest.raises(OperationalError) as caught:
        BOUND.exchange("ada", is_encrypted=True).first(SCRAM, b"y,,n=,r=abc")
    assert caught.value.sqlstate == "28000"


@pytest.mark.parametrize(
    ("mechanism", "data"),
    [
        ("PLAIN", b"n,,n=,r=abc"),
        (SCRAM_PLUS, b"p=tls-server-end-point,,n=,r=abc"),
        (SCRAM, b"p=tls-server-end-point,,n=,r=abc"),
        (SCRAM, b""),
        (SCRAM, b"n,,n=,r="),
        (SCRAM, b"n,,n=,r=a\x00"),
        (SCRAM, b"n,,m=1,n=,r=abc"),
        (SCRAM, b"n,,r=abc"),
        (SCRAM, b"n,,n=,r=" + b"a" * 2000),
    ],
)
def test_bad_first_messages_are_violations(mechanism: str, data: bytes) -> None:
    with pytest.raises(OperationalError) as caught:
        AUTHENTICATION.exchange("ada").first(mechanism, data)
    assert caught.value.sqlstate == "08P01"


def test_logging_in_on_behalf_of_another_user_is_rejected() -> None:
    with pytest.raises(NotSupportedError):
        AUTHENTICATION.exchange("ada").first(SCRAM, b"n,a=root,n=,r=abc")


@given(data=some.binary(max_size=60))
def test_random_first_messages_are_refused(data: bytes) -> None:
    with pytest.raises(Error):
        AUTHENTICATION.exchange("ada").first(SCRAM, data)


@given(data=some.binary(max_size=60), proof=some.binary(min_size=30, max_size=34))
def test_random_last_messages_never_log_in(data: bytes, proof: bytes) -> None:
    exchange = AUTHENTICATION.exchange("ada")
    nonce = exchange.first(SCRAM, b"n,,n=,r=abc").split(b",")[0]
    for message in (
        data,
        b"c=biws,%b,p=%b" % (nonce, b64encode(proof)),
        b"c=%b,%b,p=%b" % (data, nonce, proof),
    ):
        with pytest.raises(Error):
            exchange.final(message)


def test_an_all_zero_proof_is_rejected() -> None:
    for user in ("ada", "eve"):
        exchange = AUTHENTICATION.exchange(user)
        nonce = exchange.first(SCRAM, b"n,,n=,r=abc").split(b",")[0]
        with pytest.raises(OperationalError) as caught:
            exchange.final(b"c=biws,%b,p=%b" % (nonce, b64encode(bytes(32))))
        assert caught.value.sqlstate == "28P01"


def test_cleartext_password() -> None:
    AUTHENTICATION.check("ada", "secret")
    for user, password in (("ada", "wrong"), ("eve", "secret")):
        with pytest.raises(OperationalError) as caught:
            AUTHENTICATION.check(user, password)
        assert caught.value.sqlstate == "28P01"


def pem(
    path: Path,
    key: ec.EllipticCurvePrivateKey | ed25519.Ed25519PrivateKey,
    algorithm: hashes.HashAlgorithm | None,
) -> bytes:
    """Write a certificate, and return it as a client receives it."""
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "localhost")])
    begin = datetime.datetime(2026, 1, 1, tzinfo=datetime.UTC)
    certificate = (
        x509.CertificateBuilder(
            name, name, key.public_key(), 7, begin, begin + datetime.timedelta(days=1)
        ).sign(key, algorithm)  # type: ignore[arg-type]  # Its stub knows no union of hashes.
    )
    path.write_bytes(b"intro\n" + certificate.public_bytes(serialization.Encoding.PEM) * 2)
    return certificate.public_bytes(serialization.Encoding.DER)


def test_the_hash_of_a_certificate_is_by_its_own_algorithm(tmp_path: Path) -> None:
    key = ec.generate_private_key(ec.SECP256R1())
    for algorithm in (hashes.SHA256(), hashes.SHA384()):
        der = pem(tmp_path / "cert.pem", key, algorithm)
        digest = hashes.Hash(algorithm)
        digest.update(der)
        assert certificate_hash(tmp_path / "cert.pem") == digest.finalize()


def test_certificates_without_a_hash_give_no_channel_binding(tmp_path: Path) -> None:
    pem(tmp_path / "cert.pem", ed25519.Ed25519PrivateKey.generate(), None)
    assert certificate_hash(tmp_path / "cert.pem") is None
    (tmp_path / "none.pem").write_text("no certificate")
    assert certificate_hash(tmp_path / "none.pem") is None
