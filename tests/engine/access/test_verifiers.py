"""Password verifiers match the examples in the RFCs and PostgreSQL's text format."""

from base64 import b64decode

import pytest

from duckraft.engine.access.verifiers import Verifier, saslprep

_SALT = b64decode("W22ZaJ0SNY7soEsUEjb6gQ==")


def test_the_keys_verify_the_example_exchange_of_rfc_7677() -> None:
    import hashlib
    import hmac

    verifier = Verifier.of("pencil", 4096, _SALT)
    nonce = "rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0"
    first = "n=user,r=rOprNGfwEbeRWgbNEkqO"
    server = f"r={nonce},s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096"
    message = f"{first},{server},c=biws,r={nonce}".encode()
    signature = hmac.digest(verifier.stored_key, message, "sha256")
    proof = b64decode("dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=")
    client_key = bytes(a ^ b for a, b in zip(proof, signature, strict=True))
    assert hashlib.sha256(client_key).digest() == verifier.stored_key
    expected = b64decode("6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=")
    assert hmac.digest(verifier.server_key, message, "sha256") == expected


def test_the_text_format_round_trips() -> None:
    verifier = Verifier.of("pencil")
    assert str(verifier).startswith("SCRAM-SHA-256$4096:")
    assert Verifier.parse(str(verifier)) == verifier


def test_a_verifier_accepts_only_its_password() -> None:
    verifier = Verifier.of("pencil")
    assert verifier.accepts("pencil")
    assert not verifier.accepts("Pencil")
    assert not verifier.accepts("")


def test_two_verifiers_of_one_password_differ() -> None:
    assert Verifier.of("pencil") != Verifier.of("pencil")


def test_repr_shows_no_key() -> None:
    verifier = Verifier.of("pencil")
    assert repr(verifier.stored_key) not in repr(verifier)
    assert repr(verifier.server_key) not in repr(verifier)


@pytest.mark.parametrize(
    "text",
    [
        "",
        "pencil",
        "SCRAM-SHA-256",
        "SCRAM-SHA-256$4096:AAAA$AAAA:AAAA",
        "SCRAM-SHA-256$0:" + str(Verifier.of("x")).partition(":")[2],
        "SCRAM-SHA-256$99999999:" + str(Verifier.of("x")).partition(":")[2],
        str(Verifier.of("x")) + " ",
        str(Verifier.of("x")).replace("=", "", 1),
        "SCRAM-SHA-1" + str(Verifier.of("x")).removeprefix("SCRAM-SHA-256"),
    ],
)
def test_text_that_is_not_a_verifier_is_treated_as_a_password(text: str) -> None:
    assert Verifier.parse(text) is None


@pytest.mark.parametrize(
    ("text", "prepared"),
    [
        ("I\u00adX", "IX"),
        ("user", "user"),
        ("\u00aa", "a"),
        ("\u2168", "IX"),
        ("a\u00a0b", "a b"),
        ("e\u0301", "é"),
        ("\u0007", "\u0007"),
        ("\u0627\u0031", "\u0627\u0031"),
        ("\u0627\u0031\u0628", "\u0627\u0031\u0628"),
        ("\u00ad", "\u00ad"),
        ("", ""),
    ],
)
def test_passwords_use_saslprep_and_fall_back_to_the_raw_text(text: str, prepared: str) -> None:
    assert saslprep(text) == prepared
