"""Converts between text and bytes in the charset of a media type."""

from email.message import Message

from .errors import InvalidArgument


def _charset(media_type: str | None) -> str:
    if media_type is None:
        return "utf-8"
    message = Message()
    message["Content-Type"] = media_type
    return message.get_content_charset() or "utf-8"


def decode(content: bytes, media_type: str | None) -> str:
    """Raises ValueError if Python lacks the charset, or if the content is not valid in it."""
    try:
        return content.decode(_charset(media_type))
    except LookupError:
        raise ValueError(f"Python does not support the charset of {media_type!r}; decode the bytes yourself") from None


def encode(text: str, media_type: str | None) -> bytes:
    if (charset := _charset(media_type)) == "utf-8":
        return text.encode()
    try:
        return text.encode(charset)
    except (LookupError, UnicodeError) as error:
        message = f"the text cannot be stored as {media_type!r}: {error}"
        raise InvalidArgument("INVALID_ARGUMENT", message, "use charset=utf-8, or pass bytes") from None
