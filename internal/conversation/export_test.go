package conversation

// State lets the external tests print a conversation.
var State = state
